"""run_unittest.py NAME FOLDER [OPTIONS]: runs a folder's tests, and counts them in the words that tools/check reads."""

import sys
import unittest

result = unittest.main(module=None, argv=[sys.argv[0], "discover", *sys.argv[2:]], exit=False).result
failed = len(result.failures) + len(result.errors)
print(f"{sys.argv[1]}: {result.testsRun - failed} passed, {failed} failed")
sys.exit(failed > 0)
