# zsh.awk - writes a completion for zsh. Needs flags.awk.

function quoted(text) {
    text = brief(text)
    gsub(/[\[\]:\\]/, "\\\\&", text)
    gsub(/'/, "'\\''", text)
    return text
}

function print_form(form,    count, parts, i, own) {
    count = split(flags_of[form], parts, " ")
    for (i = 1; i <= count; i++) {
        own = own specs[parts[i]]
    }
    printf "*\" %s \"*) own=(%s) ;;\n", form, own
}

$1 == "about" { printf "#compdef %s\n# Made from %s --help; do not edit.\n", $2, $2 }
$1 == "command" {
    commands = commands "    '" $2 ":" quoted($3) "'\n"
    if (verbs($4) != "") {
        cases = cases $2 ") compadd " verbs($4) ";; "
    }
}
$1 == "flag" {
    read_flag($2)
    sub(/\.+$/, "", kind)
    words = choices($3)
    value = kind == "" ? "" : ":" kind ":"
    if (words != "") {
        value = value "(" words ")"
    } else if (is_file()) {
        value = value "_files"
    }
    spec = "[" quoted($3) "]" value
    all_flags[++flag_count] = "--" long
    specs["--" long] = " \\\n    '*--" long (kind == "" ? "" : "=") spec "'"
    if (short != "") {
        specs["--" long] = specs["--" long] " \\\n    '*-" short spec "'"
    }
}
END {
    for (i = 1; i <= flag_count; i++) {
        lines = all_flags[i] in is_special ? lines : lines specs[all_flags[i]]
    }
    if (form_count > 0) {
        print "local -a own\ncase \" ${words[2,-1]} \" in"
        # Forms with a verb come first, since "workers wait" has the name of a command too.
        for (has_verb = 1; has_verb >= 0; has_verb--) {
            for (i = 1; i <= form_count; i++) {
                if ((forms[i] ~ / /) == has_verb) {
                    print_form(forms[i])
                }
            }
        }
        print "esac"
        lines = lines " \\\n    $own"
    }
    if (commands != "") {
        printf "local -a commands=(\n%s)\n", commands
        lines = lines " \\\n    '1:command:{_describe command commands}'"
        lines = lines " \\\n    '2:verb:{case $line[1] in " cases "*) _files;; esac}' '*:argument:_files'"
    }
    printf "_arguments%s\n", lines
}
