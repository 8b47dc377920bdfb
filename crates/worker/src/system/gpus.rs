//! The GPUs of a worker, and the environment variables that let a program see only some of them. muster does not talk
//! to any driver: it counts devices, and uses the names from its own environment.

use std::fs;

/// Maximum number of GPUs that can be declared.
const DECLARED_MAX: u64 = 1_024;

/// Maker of the GPUs. The programs of each maker read their own variables.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Maker {
    #[default]
    Nvidia,
    Amd,
}

/// GPUs, by the names that programs use for them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Gpus {
    maker: Maker,
    /// Numbers, or names from the maker's tools.
    names: Vec<String>,
    /// Meaning of numbers in `names`: for NVIDIA the order (`CUDA_DEVICE_ORDER`), for AMD the devices
    /// (`ROCR_VISIBLE_DEVICES`).
    scope: Option<String>,
}

impl Gpus {
    /// Returns the GPUs that this process may use: the ones named in its environment, otherwise all GPUs of the
    /// machine. If `declared` is given, only the first `declared` of them are returned.
    ///
    /// # Errors
    /// There are fewer GPUs than declared.
    pub fn here(declared: Option<u64>) -> Result<Self, String> {
        let devices = [nvidia_devices(), amd_devices()];
        Self::of(devices, &|name| std::env::var(name).ok(), declared)
    }

    /// `devices` are the numbers of NVIDIA and AMD devices. If none is visible, the declared number is trusted.
    fn of(
        [nvidia, amd]: [u64; 2],
        env: &dyn Fn(&str) -> Option<String>,
        declared: Option<u64>,
    ) -> Result<Self, String> {
        let is_amd = nvidia == 0 && (amd > 0 || env("HIP_VISIBLE_DEVICES").is_some());
        let (maker, variable, scope, there) = if is_amd {
            let scope = env("ROCR_VISIBLE_DEVICES");
            let there = scope.as_ref().map_or(amd, |devices| names_in(devices, amd).len() as u64);
            (Maker::Amd, "HIP_VISIBLE_DEVICES", scope, there)
        } else {
            (Maker::Nvidia, "CUDA_VISIBLE_DEVICES", env("CUDA_DEVICE_ORDER"), nvidia)
        };
        let named = env(variable).map(|text| names_in(&text, there));
        // muster's own numbers must use the same order as the maker's tools.
        let order = (!is_amd && named.is_none()).then(|| "PCI_BUS_ID".to_owned());
        let seen = named.as_ref().map_or(there, |names| names.len() as u64);
        let count = declared.unwrap_or(if there > 0 { seen } else { 0 });
        if count > seen && (there > 0 || named.is_some()) {
            let who = if named.is_some() { format!("{variable} names") } else { "this machine has".to_owned() };
            return Err(format!("{who} {seen}, and each GPU serves one task at a time"));
        }
        if count > DECLARED_MAX {
            return Err(format!("{DECLARED_MAX} at most"));
        }
        let names = named.unwrap_or_else(|| (0..count).map(|number| number.to_string()).collect());
        let names = names.into_iter().take(usize::try_from(count).unwrap_or(usize::MAX)).collect();
        Ok(Self { maker, names, scope: scope.or(order) })
    }

    /// Returns the number of GPUs.
    pub fn count(&self) -> usize {
        self.names.len()
    }

    /// Returns only the GPUs at these positions.
    #[must_use]
    pub fn only(&self, places: impl IntoIterator<Item = usize>) -> Self {
        let names = places.into_iter().filter_map(|place| self.names.get(place).cloned());
        Self { names: names.collect(), ..self.clone() }
    }

    /// Returns the environment variables that let a program see only these GPUs. A variable without a value must be
    /// unset.
    pub fn variables(&self) -> Vec<(&'static str, Option<String>)> {
        let names = Some(self.names.join(","));
        match self.maker {
            Maker::Nvidia => vec![
                ("CUDA_VISIBLE_DEVICES", names.clone()),
                ("CUDA_DEVICE_ORDER", self.scope.clone()),
                // This variable is for containers that the program starts.
                ("NVIDIA_VISIBLE_DEVICES", names),
            ],
            Maker::Amd => vec![
                ("HIP_VISIBLE_DEVICES", names.clone()),
                ("CUDA_VISIBLE_DEVICES", names),
                ("ROCR_VISIBLE_DEVICES", self.scope.clone()),
                ("GPU_DEVICE_ORDINAL", None),
            ],
        }
    }

    /// Returns the argument for the keeper's command line.
    pub(crate) fn to_arg(&self) -> String {
        let maker = if self.maker == Maker::Amd { "amd" } else { "nvidia" };
        let scope = self.scope.as_ref().map_or_else(String::new, |scope| format!("={scope}"));
        // The names come last, because names of GPU partitions contain slashes.
        format!("{maker}/{scope}/{}", self.names.join(","))
    }

    /// Parses the output of [`Gpus::to_arg`].
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let mut parts = text.splitn(3, '/');
        let maker = match parts.next()? {
            "nvidia" => Maker::Nvidia,
            "amd" => Maker::Amd,
            _ => return None,
        };
        let scope = parts.next()?.strip_prefix('=').map(str::to_owned);
        Some(Self { maker, scope, names: names_in(parts.next()?, 0) })
    }
}

/// Returns the device names in a list. The list ends at the first entry that is not a device, as it does for the
/// programs that read it. If `there` is 0, any number is accepted.
fn names_in(text: &str, there: u64) -> Vec<String> {
    let is_name = |name: &&str| match name.parse::<u64>() {
        Ok(number) => there == 0 || number < there,
        Err(_) => name.starts_with("GPU-") || name.starts_with("MIG-"),
    };
    text.split(',').map(str::trim).take_while(is_name).map(str::to_owned).collect()
}

/// Returns the number of devices of NVIDIA's driver.
fn nvidia_devices() -> u64 {
    let Ok(devices) = fs::read_dir("/dev") else { return 0 };
    let names = devices.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    names.filter(|name| is_gpu(name)).count() as u64
}

fn is_gpu(name: &str) -> bool {
    name.strip_prefix("nvidia").is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|byte| byte.is_ascii_digit()))
}

/// Returns the number of nodes of AMD's compute driver that are not processors.
fn amd_devices() -> u64 {
    let Ok(nodes) = fs::read_dir("/sys/class/kfd/kfd/topology/nodes") else { return 0 };
    let ids = nodes.filter_map(|node| fs::read_to_string(node.ok()?.path().join("gpu_id")).ok());
    ids.filter(|id| !matches!(id.trim(), "" | "0")).count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(devices: [u64; 2], env: &[(&str, &str)], declared: Option<u64>) -> Result<Gpus, String> {
        let get = |name: &str| env.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        Gpus::of(devices, &get, declared)
    }

    fn names(devices: [u64; 2], env: &[(&str, &str)], declared: Option<u64>) -> String {
        of(devices, env, declared).map_or_else(|why| why, |gpus| gpus.names.join(","))
    }

    #[test]
    fn gpus_come_from_variable_or_machine() {
        assert_eq!(names([2, 0], &[], None), "0,1");
        assert_eq!(names([4, 0], &[("CUDA_VISIBLE_DEVICES", "3,1")], None), "3,1");
        assert_eq!(names([1, 0], &[("CUDA_VISIBLE_DEVICES", "MIG-a,MIG-b")], None), "MIG-a,MIG-b", "parts of one");
        assert_eq!(names([2, 0], &[("CUDA_VISIBLE_DEVICES", "1,-1,0")], None), "1", "as CUDA reads it");
        assert_eq!(names([2, 0], &[("CUDA_VISIBLE_DEVICES", "0,1,2,3")], None), "0,1", "there are no more");
        assert_eq!(names([2, 0], &[("CUDA_VISIBLE_DEVICES", "")], None), "");
        assert_eq!(names([0, 0], &[("CUDA_VISIBLE_DEVICES", "0")], None), "", "a variable is no device");
        assert_eq!(names([0, 3], &[("ROCR_VISIBLE_DEVICES", "2,0")], None), "0,1", "numbers of those two");
    }

    #[test]
    fn declared_gpus_limited_to_detected() {
        assert_eq!(names([2, 0], &[], Some(1)), "0");
        assert_eq!(names([0, 0], &[], Some(2)), "0,1");
        assert_eq!(names([0, 0], &[("CUDA_VISIBLE_DEVICES", "5,7")], Some(1)), "5");
        assert!(names([2, 0], &[], Some(3)).contains("this machine has 2"));
        assert!(names([4, 0], &[("CUDA_VISIBLE_DEVICES", "3")], Some(2)).contains("CUDA_VISIBLE_DEVICES names 1"));
    }

    #[test]
    fn gpu_variables_override_environment() {
        let said = |gpus: Gpus| gpus.only([1]).variables();
        let value = |text: &str| Some(text.to_owned());
        let nvidia = said(of([2, 0], &[], None).expect("two"));
        let expected = [
            ("CUDA_VISIBLE_DEVICES", value("1")),
            ("CUDA_DEVICE_ORDER", value("PCI_BUS_ID")),
            ("NVIDIA_VISIBLE_DEVICES", value("1")),
        ];
        assert_eq!(nvidia, expected);
        let amd = said(of([0, 3], &[("ROCR_VISIBLE_DEVICES", "2,0")], None).expect("two"));
        let expected = [
            ("HIP_VISIBLE_DEVICES", value("1")),
            ("CUDA_VISIBLE_DEVICES", value("1")),
            ("ROCR_VISIBLE_DEVICES", value("2,0")),
            ("GPU_DEVICE_ORDINAL", None),
        ];
        assert_eq!(amd, expected);
    }

    #[test]
    fn gpu_argument_round_trips() {
        // Partitions of a GPU, by their older names.
        let part = "MIG-GPU-5c89852c/1/0,MIG-GPU-5c89852c/2/0";
        let named = |names| vec![("CUDA_VISIBLE_DEVICES", names)];
        for (devices, env) in [([2, 0], vec![]), ([2, 0], named("1")), ([2, 0], named(part)), ([0, 1], vec![])] {
            let gpus = of(devices, &env, None).expect("right");
            assert_eq!(Gpus::parse(&gpus.to_arg()), Some(gpus));
        }
        assert_eq!(Gpus::parse(&Gpus::default().to_arg()), Some(Gpus::default()));
        assert_eq!(Gpus::parse("else/1"), None);
    }

    #[test]
    fn gpus_are_numbered_nvidia_devices() {
        assert!(is_gpu("nvidia0") && !is_gpu("nvidiactl") && !is_gpu("nvidia"));
    }
}
