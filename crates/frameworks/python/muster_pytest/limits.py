"""Every bound of the plugin, by name."""

FRAME_BYTES_MAX = 8 << 20
# Of one `items` frame; well below a frame, whatever the names are.
LISTING_ROWS_MAX = 1_000
LISTING_BYTES_MAX = 1 << 20
# A traceback of a module that could not be loaded.
PROBLEM_CHARS_MAX = 200_000
MESSAGE_CHARS_MAX = 1_000
# Names that are like that of a test which is not here: told, and compared.
NEAREST_MAX = 3
NEAREST_COMPARED_MAX = 1_000
# Parameters with so many digits may be the time or random. Versions have fewer.
CHANGING_DIGITS_MIN = 6
PROPERTIES_MAX = 100
PROPERTY_CHARS_MAX = 10_000
# Of one test; the middle is left out.
OUTPUT_BYTES_MAX = 64 << 20
# Of the name of a test in flight, as it is noted for when its process dies.
NAME_BYTES_MAX = 16 << 10
# Of one runner; reports beyond it are not given to pytest at the end.
JOURNAL_BYTES_MAX = 256 << 20
# The reports and the coverage of one worker, unpacked.
BUNDLE_BYTES_MAX = 4 << 30
# What pytest prints before and after the tests.
HELD_CHARS_MAX = 16 << 20
# How long the answer to a `want` is waited for where nothing depends on it.
ANSWER_MS = 2
# A failure out of order is checked behind all earlier tests, if they take this long at most and are this many.
EARLIER_S = 5
# All retries of a run together repeat their groups for `EARLIER_S`, and this share of the time of all tests.
RETRIES_SHARE = 0.25
EARLIER_TESTS_MAX = 10_000
# Otherwise it is checked behind a sample of them, if they take this long for each slot at most: the result waits for them.
SAMPLE_SLOT_S = 60
# Time for all such failures of a run together, with the earlier tests of their files.
SAMPLE_FILES_S = 3
# Time for the tests of a sample that have left traces, and for each of its two other parts.
SAMPLE_TRACES_S = 2.0
SAMPLE_OTHERS_S = 0.3
# A runner in pytest's order is kept for a check if its tests took this long. More would leave no time for the rest of `EARLIER_S`.
SPARE_S_MIN = 0.25
SPARE_S_MAX = 3
# Of what a runner prints while it exits, only so much is shown.
LAST_OUTPUT_BYTES_MAX = 64 << 10
# Objects that are searched for the parts of an object, to order their finalizers.
FINALIZER_OBJECTS_MAX = 100
# Globals that are looked at after each test.
TRACED_GLOBALS_MAX = 500
# Directory entries that are searched for files which tests have changed.
REPAIR_ENTRIES_MAX = 20_000
# A larger file that a failed test reads is compared by the time of its last change, not by its content.
INPUT_BYTES_MAX = 16 << 20
# After a failure beside changed files: how long a runner watches whether others overwrite them, and how often.
OVERWRITE_WAIT_MS = 500
OVERWRITE_WAITS_MAX = 3
# The search for such files in the project: its entries, the directories that it finds, and its pause as a multiple of its time.
OVERWRITE_ENTRIES_MAX = 5_000
OVERWRITE_FOLDERS_MAX = 20
OVERWRITE_SEARCH_PAUSES = 50
# The search for such files elsewhere: the source that is read for their names, and the entries of each directory such as /tmp.
NAMED_SOURCE_BYTES_MAX = 16 << 20
NAMED_ENTRIES_MAX = 50_000
# A failure that may come from a busy machine, or from another slot's program, is checked alone, if its test took this long at most.
TIMED_S = 20
# Not while so many failures wait for checks: with a broken server, all its timeouts would be repeated one by one.
TIMED_DOUBTS_MAX = 10
# Once so many failures have come again alone, and none has gone, only the first failure of each file is checked alone.
REPEATED_FAILURES_MAX = 20
# The end of an error's message, or of a test's output, that is searched for signs of a collision.
IN_USE_CHARS_MAX = 64 << 10
# Files of one runner whose failures are checked in a process each. Further files share one.
DOUBTED_FILES_MAX = 10
# Files that are named because their tests passed only then.
REORDERED_TOLD_MAX = 10
# How long those tests may take together, and how much longer the one that is running then.
BEFORE_S = 60
BEFORE_ONE_S = 240
# Each also has the time limit of the checked test, but at least this: its own limit may be longer.
BEFORE_LIMIT_S_MIN = 10
# How long the setup of a fixture may go on when a thread of it could not have its port, since another runner has it.
TAKEN_S = 1.0
# How long a test waits for ports that other tests use, and which share of its time limit at most.
PORT_WAIT_S = 60
PORT_WAIT_SHARE = 0.1
# How long a runner waits for one with earlier tests to take a database, or for another one to write its file.
DATABASE_WAIT_MS = 500
# The same for a server, which is rarely one for each slot. Web servers close an idle connection after 5 s.
SERVER_WAIT_S = 3.0
# It waits so much longer for each runner that has an earlier test.
DATABASE_TURN_MS = 20
# A test that was refused a database is interrupted if it goes on for so long.
DATABASE_REFUSED_S = 2.0
# Larger applications are not searched for the names of their data files. They rarely keep their data in one.
DATA_SOURCE_BYTES_MAX = 1 << 20
# Larger ones are mostly tools, which look for many files that they never write. Only a change that muster sees takes their data.
SMALL_SOURCE_BYTES_MAX = 1 << 17
# A runner takes so many files and directories by weak signs. More are probably output, and it looks at each after every test.
DATA_PLACES_MAX = 100
# Files below so many directories are not taken for its data.
DATA_DEPTH_MAX = 32
# If one of so many first tests needs a session fixture: how long other runners wait for it to begin, and how far it may get ahead.
COPY_FIRST_TESTS_MAX = 20
COPY_FIRST_WAIT_MS = 250
COPY_HEAD_START_MS = 50
# After a session fixture has failed: how long to wait whether another runner's setup of it works.
COPY_WAIT_MS = 300_000
# A setup is interrupted after COPY_STUCK_TIMES times its duration in another runner, plus COPY_STUCK_S.
COPY_STUCK_TIMES = 5
COPY_STUCK_S = 20
# Pause between the template's checks for such setups.
COPY_LOOK_MS = 1_000
# A runner is not replaced by a new process if its start and session fixtures, or one import, took longer than this.
SETUPS_REPEATED_S = 0.5
# Nor is it if a test that fills a global takes that much longer than this many average tests.
WARM_UP_TIMES = 3
# The keeper recalls tests only behind one that takes longer than this.
RECALL_S = 0.02
# How long threads that a library ends before a fork may take.
THREADS_END_MS = 500
# If all of them sleep after this time, they are not ending.
THREADS_ASLEEP_MS = 30
# A thread pool is busy once it has used this much processor time, and this share of the main thread's.
POOL_BUSY_S = 0.03
POOL_BUSY_SHARE = 0.1
# How long a test that -x has interrupted may take to clean up. Then it gets a KeyboardInterrupt.
INTERRUPTED_S = 3.0
# How long -x waits for the setup or teardown of such a test. Interrupting one may leave a container or a database behind.
LATER_SETUP_S = 60.0
# How long processes and threads that tests left running may take to end by themselves, and then when they are told to.
LEFT_END_S = 1.0
# How many of them are named.
LEFT_TOLD_MAX = 10
# New objects after which the garbage collector runs while the suite is loaded.
LOADING_OBJECTS = 100_000
# Of the cache of rewritten modules; the oldest files go first.
REWRITTEN_BYTES_MAX = 256 << 20
REWRITTEN_FILES_MAX = 50_000
# How long to wait for another process that rewrites the same module.
REWRITE_WAIT_MS = 10_000
# Processes that rewrite modules ahead: one for so much source, and at most so many.
HELPER_SOURCE_BYTES = 10_000
HELPERS_MAX = 16
# Directory entries that are searched for such modules.
HELPER_ENTRIES_MAX = 20_000
# The connection lives at or above this descriptor, where the limit of the process allows it.
DESCRIPTOR_MIN = 500
# Helper functions of one test whose code is read.
CALLEES_MAX = 50
# Calls that are followed into the code under test, to find the variables that it uses.
CALL_DEPTH_MAX = 3
# Most files and tests that share a process because of one changed variable. More would make a large suite serial.
LEAK_FILES_MAX = 5
LEAK_TESTS_MAX = 200
# The same for a file that tests change. They could also damage it, so more are allowed.
FILE_USERS_MAX = 20
FILE_TESTS_MAX = 1000
# Source text whose statements are remembered for tracebacks.
TRACEBACK_SOURCE_CHARS_MAX = 4 << 20
# Most tests that are given at once.
AHEAD_MAX = 1_000

assert LISTING_BYTES_MAX * 4 < FRAME_BYTES_MAX
assert PROBLEM_CHARS_MAX * 4 < FRAME_BYTES_MAX
assert PROPERTIES_MAX * PROPERTY_CHARS_MAX * 4 < FRAME_BYTES_MAX
# With -n, larger classes can be divided. Smaller ones may be the steps of a scenario that pytest-xdist seldom divides.
WHOLE_CLASS_TESTS_MAX = 10
# The same for files that muster would keep together without a marker.
GUESSED_GROUP_TESTS_MAX = 200
# The end of a run names what has cost this long, and this share of the shortest possible time.
BOTTLENECK_S = 5
BOTTLENECK_SHARE = 0.5
# Pause of a runner between two looks for the template's list of tests.
HANDOVER_LOOK_MS = 10
# Pause between two looks for threads and connections while the suite is loaded, as a multiple of the time of one.
EARLY_LOOK_PAUSES = 200
# The time of the last run says nothing about a list that is more than this many times as long.
LAST_RUN_GROWTH_MAX = 2
# Assumed share by which a session fixture slows down when several processes set it up at once.
SETUP_CONTENTION = 0.1
# The time of a quicker session fixture is not worth a file in pytest's cache.
SETUP_REMEMBERED_S = 0.1
# Number of runs whose times are kept there. muster looks no further back for one of the same command.
TIMES_REMEMBERED_MAX = 20
# With more tests, a template does not offer to run them itself. This keeps the offer within one frame.
OFFER_TESTS_MAX = 100_000
# A suite gets no head start if it would be too slow with this time for each test.
QUICK_TEST_MS = 2
# The search for lists of tests that plugins keep: how many objects it visits, and how deep. The same for one entry.
TALLY_OBJECTS_MAX = 100_000
TALLY_DEPTH_MAX = 4
TALLY_FIELDS_MAX = 100
TALLY_ENTRY_DEPTH_MAX = 2
# Pause between two such searches, as a multiple of the time of one.
TALLY_SEARCH_PAUSES = 50
# How far the times of files may be behind the clock.
FILE_CLOCK_LAG_NS = 20_000_000
