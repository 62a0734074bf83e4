"""The packages of Grapevine: a module for each format, `tools/package` (__main__) and pip's build backend.

cmake/install.cmake says what is installed. A format only arranges those files and adds its own metadata. The same
programs and the same commit give the same bytes. The code needs Python 3.9 and only its standard library.
"""
