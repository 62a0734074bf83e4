# gv_sanitizer_runtime: the options that link the runtime of GV_SANITIZE into a program.
#
# LLVM 14 and gcc 13 have a rewritten runtime of ThreadSanitizer, with the same interface. The tests need much less CPU
# time with it, so the objects of an older gcc get LLVM's if it is installed.
set(gv_sanitizer_runtime -fsanitize=${GV_SANITIZE})
if(GV_SANITIZE STREQUAL "thread" AND CMAKE_C_COMPILER_ID STREQUAL "GNU" AND CMAKE_C_COMPILER_VERSION VERSION_LESS 13)
  find_file(GV_TSAN_RUNTIME libclang_rt.tsan-${CMAKE_SYSTEM_PROCESSOR}.a
    PATHS /usr/lib/llvm-14/lib/clang/*/lib/linux NO_DEFAULT_PATH DOC "LLVM's runtime of ThreadSanitizer; OFF: gcc's")
  if(GV_TSAN_RUNTIME AND EXISTS /usr/bin/llvm-symbolizer-14) # Without that program, reports name no functions.
    # The runtime looks up the functions that it replaces, among which are some of libm.
    set(gv_sanitizer_runtime -Wl,--push-state,--whole-archive,${GV_TSAN_RUNTIME},--pop-state
      -Wl,--dynamic-list=${GV_TSAN_RUNTIME}.syms -Wl,--push-state,--no-as-needed,-lm,--pop-state)
  endif()
endif()
