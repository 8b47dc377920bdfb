//! The limit on the size of a run's options. Clients check it too, because gRPC cannot even send a much larger request.

use crate::Message;
use crate::limits::RUN_OPTIONS_BYTES_MAX;
use crate::v1::OpenRun;

/// Checks the size of the options.
///
/// # Errors
/// Says what makes them too large, and what helps.
pub fn check(run: &OpenRun) -> Result<(), String> {
    let Some(options) = &run.options else { return Ok(()) };
    let bytes = options.encoded_len();
    if bytes <= RUN_OPTIONS_BYTES_MAX {
        return Ok(());
    }
    let cure = match options.runner.as_ref().map_or(0, |runner| runner.programs.len()) {
        0 | 1 => "most of that is the environment: pass on fewer variables".to_owned(),
        programs => format!("they describe {programs} test programs: divide the packages among several runs"),
    };
    Err(format!("the options of run {:?} have {bytes} bytes, {RUN_OPTIONS_BYTES_MAX} at most; {cure}", run.run_id))
}
