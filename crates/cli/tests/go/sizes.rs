//! Modules with many tests.

use super::Module;

/// Writes a package whose first test runs `before`. Its last tests fail unless they share a process with the second.
fn package(module: &Module, name: &str, tests: usize, before: &str) {
    let head = format!(
        r#"package p

import ("os"; "testing"; "time")

var _, _ = os.Mkdir, time.Sleep

func TestAFirst(t *testing.T) {{ {before} }}

func check(t *testing.T) {{ if !hasBegun {{ t.Fatal("in another process") }} }}

var hasBegun bool

func TestBegins(t *testing.T) {{ hasBegun = true }}
"#
    );
    let test = |number| format!("func Test{number}(t *testing.T) {{ check(t) }}\n");
    module.sandbox.write(&format!("many/{name}/p_test.go"), head + &(2..tests).map(test).collect::<String>());
}

/// Both packages begin only if the other one does. Neither may keep the other from the free slot.
#[test]
fn large_package_fills_only_one_slot() {
    let Some(module) = Module::new("whole") else { return };
    for (own, other) in [("a", "b"), ("b", "a")] {
        let waits = format!(r#"os.Mkdir("on", 0o755); for os.Remove("../{other}/on") != nil {{ time.Sleep(1e7) }}"#);
        package(&module, own, 1_100, &waits);
    }
    module.muster(&["run", "./many/...", "--slots", "2", "--timeout", "60s"]).exits(0).says("2200 passed");
}

/// One package has more tests than a worker asks for, and than one message to a runner has.
#[test]
fn large_module_divides_no_package() {
    let Some(module) = Module::new("whole") else { return };
    for (name, tests) in [("a", 300), ("b", 4_200), ("c", 300)] {
        package(&module, name, tests, "");
    }
    module.muster(&["run", "./many/...", "--slots", "8"]).exits(0).says("4800 selected = 4800 passed");
}

#[test]
fn amounts_that_divide_a_package_are_named() {
    let Some(module) = Module::new("whole") else { return };
    package(&module, "a", 2, "");
    let done = module.muster(&["run", "./many/...", "--needs", "cpu=1"]).exits(0);
    assert!(done.stderr.contains("--needs cpu=1 counts for each test"), "{}", done.stderr);
}
