//! Output of `TestMain` is shown where `go test` shows it.

use super::run_code;

const CODE: &str = "\
func TestMain(m *testing.M) { println(\"db is up\"); code := m.Run(); println(\"db is down\"); os.Exit(code) }
func TestFails(t *testing.T) { t.Error(\"wrong\") }
func TestFailsToo(t *testing.T) { t.Error(\"also wrong\") }
func TestPasses(t *testing.T) { t.Log(\"logged\") }";

#[test]
fn verbose_and_failed_runs_show_it_once() {
    let expected = [
        ("", "-run Passes", [0, 0, 0]),
        ("", "-run Passes -v", [1, 1, 1]),
        ("-v", "-run Passes", [1, 1, 1]),
        ("-v", "-run Passes -v=false", [0, 0, 0]),
        ("", "-run Passes -json", [1, 1, 1]),
        ("", "", [1, 1, 0]),
        ("", "-run Fails", [1, 1, 0]),
    ];
    for (goflags, args, shown) in expected {
        let Some(done) = run_code(CODE, goflags, &format!(". {args}")) else { return };
        let counts = ["db is up", "db is down", "logged"].map(|text| done.stdout.matches(text).count());
        assert_eq!(counts, shown, "GOFLAGS={goflags} {args}: {}", done.stdout);
    }
}
