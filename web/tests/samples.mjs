// The projects that the tests run.

export const SHOP = {
  "pytest.ini": "[pytest]\n",
  "test_orders.py": `import pytest

@pytest.fixture
def database():
    try:
        return {}["DATABASE_URL"]
    except KeyError as error:
        raise ConnectionError("no database is configured") from error

@pytest.mark.parametrize("order", range(200))
def test_order_is_stored(database, order):
    assert database.store(order)
`,
  "test_prices.py": `import time
import pytest

@pytest.mark.parametrize("amount", range(40))
def test_tax(amount):
    time.sleep(0.03 + amount % 7 / 30)

def test_discount():
    print("\\x1b[32mcoupon accepted\\x1b[0m")
    assert round(100 * 0.85) == 80
`,
};

export const MARKUP = "</script><img src=x onerror=window.ran=1><script>window.ran=1</script><!-- ``` \u202e";

export const jobs = (tasks) =>
  Object.entries(tasks)
    .map(([name, script]) => `${JSON.stringify({ name, argv: ["sh", "-c", script] })}\n`)
    .join("");

export const HOSTILE = jobs({
  [MARKUP]: `printf '%s\\n\\033]8;;javascript:window.ran=1\\007x\\377\\n' '${MARKUP}'; exit 1`,
  "=1+1": "printf 'aäöü€'",
  "+1": "true",
  "-1": "true",
  "@SUM(A1)": "true",
});

/** A script that waits until the test creates this file. */
export const gate = (project, name) => `until [ -e ${project.dir}/${name} ]; do sleep 0.05; done`;
