# Read by tools/check and tools/shake, in the root of the project.
# Sanitizers abort the program at the first report, which a test that waits for it notices at once.
export ASAN_OPTIONS=abort_on_error=1:detect_leaks=1:strict_string_checks=1
export UBSAN_OPTIONS=abort_on_error=1:halt_on_error=1:print_stacktrace=1
export TSAN_OPTIONS="abort_on_error=1:halt_on_error=1:second_deadlock_stack=1:suppressions='$PWD/tests/tsan.supp'"
