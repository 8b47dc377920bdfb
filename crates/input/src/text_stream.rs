//! Text that arrives in parts, in the forms that [`crate::text`] reads from files.

use encoding_rs::{Decoder, Encoding, UTF_8};

/// Converts a stream in UTF-16 with a byte order mark to UTF-8. Until the first `\n`, a `\r` ends a line, too. The
/// result does not depend on where the parts are cut.
#[derive(Default)]
pub struct TextStream {
    form: Form,
    after_return: bool,
    has_newlines: bool,
}

#[derive(Default)]
enum Form {
    #[default]
    Unknown,
    /// The only byte so far may begin a byte order mark.
    Begun(u8),
    Bytes,
    Utf16(Decoder),
}

impl TextStream {
    /// Converts the next part.
    pub fn convert(&mut self, part: &[u8]) -> Vec<u8> {
        let mut bytes = self.decode(part);
        bytes.retain_mut(|byte| {
            if self.has_newlines {
                return true;
            }
            self.has_newlines = *byte == b'\n';
            let after_return = std::mem::replace(&mut self.after_return, *byte == b'\r');
            if self.after_return {
                *byte = b'\n';
            }
            !(after_return && self.has_newlines)
        });
        bytes
    }

    fn decode(&mut self, part: &[u8]) -> Vec<u8> {
        match (&mut self.form, part) {
            (Form::Bytes, _) | (_, []) => part.to_vec(),
            (Form::Unknown, [first @ (0xfe | 0xff)]) => {
                self.form = Form::Begun(*first);
                Vec::new()
            }
            (&mut Form::Begun(first), _) => {
                self.form = Form::Unknown;
                self.decode(&[&[first], part].concat())
            }
            (Form::Unknown, _) => {
                let utf16 = Encoding::for_bom(part).filter(|(encoding, _)| *encoding != UTF_8);
                self.form = utf16.map_or(Form::Bytes, |(encoding, _)| Form::Utf16(encoding.new_decoder()));
                self.decode(part)
            }
            (Form::Utf16(decoder), _) => {
                let mut text =
                    String::with_capacity(decoder.max_utf8_buffer_length(part.len()).expect("it is in memory"));
                // With this capacity, the whole part is read.
                let _ = decoder.decode_to_string(part, &mut text, false);
                text.into_bytes()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn saved_forms_give_the_same_text(text in "[aé😀\n]{0,20}", size in 1..9usize) {
            let utf16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
            for saved in [text.clone().into_bytes(), text.replace('\n', "\r").into_bytes(), utf16] {
                let mut stream = TextStream::default();
                let read: Vec<u8> = saved.chunks(size).flat_map(|part| stream.convert(part)).collect();
                prop_assert_eq!(read, text.as_bytes());
            }
        }
    }
}
