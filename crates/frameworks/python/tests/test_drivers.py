"""Each driver that muster knows, with a real server. tools/test-drivers.sh starts the servers."""

import os
import socket
import sys

import pytest

pytestmark = pytest.mark.skipif(not os.environ.get("WITH_DATABASE_SERVERS"), reason="run tools/test-drivers.sh")

POSTGRES, MYSQL = "the PostgreSQL database postgres at localhost:5432", "the MySQL database mysql at localhost:3306"
REDIS, MONGO = "the Redis database 3 at localhost:6379", "MongoDB at localhost:27017"
DSN = "'postgresql://postgres@127.0.0.1/postgres'"
ODBC = f"driver={sys.prefix}/lib/psqlodbcw.so;server=127.0.0.1;uid=postgres;database=postgres"
COMMANDS = {
    "psycopg2": (f"psycopg2.connect({DSN}).cursor().execute('select 1')", POSTGRES),
    "psycopg": (f"psycopg.connect({DSN}).execute('select 1')", POSTGRES),
    "psycopg, async": (f"await psycopg.AsyncConnection.connect({DSN})", POSTGRES),
    "asyncpg": (f"await asyncpg.connect({DSN})", POSTGRES),
    "pymysql": ("pymysql.connect(user='root', database='mysql').ping()", MYSQL),
    "MySQLdb": ("MySQLdb.connect(host='127.0.0.1', user='root', database='mysql').ping()", MYSQL),
    "mysql.connector": ("mysql.connector.connect(user='root', database='mysql').ping()", MYSQL),
    "mysql.connector, pure": ("mysql.connector.connect(user='root', database='mysql', use_pure=True).ping()", MYSQL),
    "aiomysql": ("await aiomysql.connect(host='127.0.0.1', user='root')", "the server at localhost:3306"),
    "pg8000": ("pg8000.connect('postgres', host='127.0.0.1')", "the server at localhost:5432"),
    "pyodbc": (f"pyodbc.connect({ODBC!r}).execute('select 1')", "the ODBC database postgres at localhost"),
    "redis": ("redis.Redis(db=3).ping()", REDIS),
    "redis.asyncio": ("await redis.asyncio.Redis(db=3).ping()", REDIS),
    "valkey": ("valkey.Valkey(db=3).ping()", REDIS),
    "valkey.asyncio": ("await valkey.asyncio.Valkey(db=3).ping()", REDIS),
    "pymongo": ("pymongo.MongoClient().shop.orders.find_one()", MONGO),
    "pymongo, async": ("await pymongo.AsyncMongoClient().shop.orders.find_one()", MONGO),
}
OWN_DATABASE = """
import os, psycopg, pytest
@pytest.fixture(scope="session")
def shop({arguments}):
    name = f"shop_{{os.getpid()}}"
    with psycopg.connect({dsn}, autocommit=True) as admin:
        admin.execute(f"create database {{name}}")
    yield name
    with psycopg.connect({dsn}, autocommit=True) as admin:
        admin.execute(f"drop database {{name}}")
def test_a(shop):
    psycopg.connect({dsn}, dbname=shop).close()
"""
DJANGO = """
INSTALLED_APPS = ["django.contrib.contenttypes"]
DATABASES = {{"default": dict(ENGINE="django.db.backends.{engine}", NAME="shop", USER="{user}", HOST="127.0.0.1")}}
"""


def outcomes(keeper, *arguments):
    """Of the only test in two runners. The first one still exists while the second one runs it."""
    (name,) = keeper.load(*arguments)
    runners = [keeper.fork(slot, 2) for slot in (0, 1)]
    results = [runner.run(name, others=True)[0] for runner in runners]
    assert [runner.stop() for runner in runners] == [0, 0]
    return [result["outcome"] for result in results]


@pytest.mark.parametrize("driver", COMMANDS)
def test_second_runner_gives_way(suite, keeper, driver):
    command, database = COMMANDS[driver]
    suite(test_a=f"import asyncio\nasync def use():\n    import {driver.partition(',')[0]}\n    {command}\ndef test_a(): asyncio.run(use())")
    assert outcomes(keeper) == ["passed", "elsewhere"]
    assert f"tests share {database}," in keeper.finish()[1]


@pytest.mark.parametrize(("arguments", "second"), [("worker_id", "passed"), ("", "elsewhere")])
def test_fixture_that_makes_a_database(suite, keeper, arguments, second):
    suite(test_a=OWN_DATABASE.format(arguments=arguments, dsn=DSN))
    assert outcomes(keeper) == ["passed", second]


@pytest.mark.parametrize(("engine", "user"), [("postgresql", "postgres"), ("mysql", "root")])
def test_django_has_a_database_for_each_slot(suite, keeper, engine, user):
    suite(settings=DJANGO.format(engine=engine, user=user), test_a="def test_a(db): pass")
    assert outcomes(keeper, "-p", "pytest_django.plugin", "--ds=settings") == ["passed", "passed"]


def test_waiting_for_a_server_takes_no_database(suite, keeper):
    suite(test_a="import socket\ndef test_a(): socket.create_connection(('127.0.0.1', 5432)).close()")
    assert outcomes(keeper) == ["passed", "passed"]


CLIENTS = ["socket.create_connection(ADDRESS).close()", "asyncio.run(asyncio.open_connection(*ADDRESS))"]


@pytest.mark.parametrize("client", CLIENTS)
def test_server_on_its_usual_port(suite, keeper, client):
    suite(test_a=f"import asyncio, socket\nADDRESS = '127.0.0.1', 5672\ndef test_a(): {client}")
    with socket.create_server(("127.0.0.1", 5672)):
        assert outcomes(keeper) == ["passed", "elsewhere"]
    assert "tests share RabbitMQ at localhost:5672," in keeper.finish()[1]


@pytest.mark.parametrize("body", ["assert socket.socket().connect_ex(ADDRESS)", f"with socket.create_server(ADDRESS): {CLIENTS[0]}"])
def test_usual_port_without_a_shared_server(suite, keeper, body):
    suite(test_a=f"import socket\nADDRESS = '127.0.0.1', 5672\ndef test_a():\n    {body}")
    assert outcomes(keeper) == ["passed", "passed"]
