"""Leaks in the data that a web application keeps in memory. Plain pytest shows whether each is one."""

import pytest
from test_leaks_through_objects import marks, plain_progress

DATA = """
ITEMS, USERS, visits, last_id = ['pen'], {'ann': 1}, 1, 0
class Orders:
    def __init__(self): self.by_id = {0: 'old'}
    def add(self, name):
        if name not in self.by_id: self.by_id[name] = name
        return name
    def count(self): return len(self.by_id)
orders = Orders()
@web.get('/items')
def items(): return ITEMS
@web.post('/items')
def add_item():
    ITEMS.append('ink')
    return ITEMS
@web.delete('/items/last')
def remove_item(): return ITEMS.pop()
@web.get('/users/PARAMETER')
def user(name): return [name in USERS]
@web.put('/users/PARAMETER')
def put_user(name):
    USERS[name] = USERS.get(name, 1)
    return USERS
@web.post('/tickets')
def ticket():
    global last_id
    last_id += 1
    return [last_id]
@web.post('/orders')
def order(): return [orders.add('new')]
@web.get('/orders')
def count(): return [orders.count()]
@web.get('/health')
def health():
    global visits
    visits += 1
    return []
"""
# How to make the owner of the routes, and then a client.
APPLICATIONS = {
    "Flask": ("flask.Flask('shop')", "return web.test_client()"),
    "blueprint": ("flask.Blueprint('shop', 'shop')", "app = flask.Flask('shop'); app.register_blueprint(web); return app.test_client()"),
    "FastAPI": ("fastapi.FastAPI()", "return TestClient(web)"),
    "router": ("fastapi.APIRouter()", "app = fastapi.FastAPI(); app.include_router(web); return TestClient(app)"),
}
# By framework: the imports, and how a path has a parameter.
FRAMEWORKS = {"flask": ("import flask", "<name>"), "fastapi": ("import fastapi; from fastapi.testclient import TestClient", "{name}")}
CONFTEST = """
import pytest, shop
@pytest.fixture
def client(): return shop.make()
@pytest.fixture
def clean():
    yield
    shop.ITEMS.clear()
    shop.ITEMS.append('pen')
@pytest.fixture
def filled(client): client.post('/items')
"""
READS = "(client): assert 'ink' not in client.get('/items').text"

LEAKS = [
    ("(client): client.post('/items')", READS),
    ("(filled): ...", READS),
    ("(client): client.post('/items')", "(client): assert client.post('/items').text.count('ink') == 1"),
    ("(client): client.put(f'/users/{2 * 3}')", "(client): assert 'false' in client.get('/users/6?full=1').text"),
    ("(client): client.post('/tickets')", "(client): assert '1' in client.post('/tickets').text"),
    ("(client): client.post('/orders')", "(client): assert '1' in client.get('/orders').text"),
]
HARMLESS = [
    ("(client): client.get('/items')", READS),
    ("(client): client.post('/orders')", READS),
    ("(client, clean): client.post('/items')", READS),
    ("(client): client.post('/items'); client.delete('/items/last')", READS),
    ("(client): client.get('/health')", "(client): client.get('/health')"),
]


def check(suite, keeper, application, first, later, progress):
    owner, client = APPLICATIONS[application]
    imports, parameter = FRAMEWORKS[owner.partition(".")[0]]
    shop = f"{imports}\nweb = {owner}\n{DATA.replace('PARAMETER', parameter)}def make(): {client}\n"
    tests = {f"tests/test_{name}.py": f"def test{text}\n" for name, text in {"a": first, "b": "(): ...", "c": later}.items()}
    suite(shop=shop, conftest=CONFTEST, **tests)
    assert plain_progress(suite.folder) == progress
    return marks(keeper)


@pytest.mark.parametrize(("first", "later"), LEAKS)
def test_files_share_a_process(suite, keeper, first, later):
    assert check(suite, keeper, "Flask", first, later, "..F") == ["order", "", "order"]


@pytest.mark.parametrize("application", ["blueprint", "FastAPI", "router"])
def test_routes_of_other_owners_are_found(suite, keeper, application):
    assert check(suite, keeper, application, *LEAKS[3], "..F") == ["order", "", "order"]


@pytest.mark.parametrize(("first", "later"), HARMLESS)
def test_files_stay_apart(suite, keeper, first, later):
    assert check(suite, keeper, "Flask", first, later, "...") == ["", "", ""]
