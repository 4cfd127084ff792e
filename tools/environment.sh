# Installs this checkout into a virtual environment: sh tools/environment.sh FOLDER EXTRA [PYTHON]
#
# Without PYTHON, it takes python3, or else the first python3.N on the path that actcd supports.
# Python 3.15 comes last, because it has no wheel of LevelDB's binding.
# A shell script, because the machine's Python may be too old for any other file of actcd.
set -eu
folder=$1 extra=$2 given=${3:-}
unfinished=$folder/unfinished

# Prints the version of the interpreter $1, or nothing if it is not supported or does not run.
supported_version() {
    "$1" -c 'import sys; (3, 14) <= sys.version_info < (3, 16) and print("%d.%d" % sys.version_info[:2])' 2> /dev/null || true
}

candidates() {
    echo "${given:-python3}"
    [ -n "$given" ] || echo "$PATH" | tr : '\n' | while read -r place; do
        printf '%s\n' "$place"/python3.[1-9][0-9]
    done
}

# Prints the first interpreter that can create the environment, or fails with a line that says what to install.
find_python() {
    candidates | {
        advice="actcd needs Python 3.14 or 3.15${given:+, which $given is not}: brew install python@3.14,"
        advice="$advice dnf install python3.14, or uv python install 3.14"
        advice="$advice (for a service, see docs/cluster.md#install-with-systemd)"
        without_wheels=
        while read -r python; do
            version=$(supported_version "$python")
            [ -n "$version" ] || continue
            if ! "$python" -c 'import ensurepip, venv' 2> /dev/null; then
                advice="Python $version cannot create virtual environments: apt install python$version-venv"
            elif [ "$version" = 3.15 ]; then
                without_wheels=${without_wheels:-$python}
            else
                echo "$python" && exit
            fi
        done
        [ -n "$without_wheels" ] && echo "$without_wheels" && exit
        echo "$advice" >&2
        exit 1
    }
}

# An intact environment is kept, because "make run" may be using it.
is_intact() {
    version=$(supported_version "$folder/bin/python")
    [ -n "$version" ] && [ ! -e "$unfinished" ] && "$folder/bin/python" -c 'import pip' 2> /dev/null &&
        { [ -z "$given" ] || [ "$version" = "$(supported_version "$given")" ]; }
}

if is_intact; then
    touch "$unfinished"
else
    python=$(find_python)
    # Without links, because the path may lead through the old environment.
    python=$("$python" -c 'import os, sys; print(os.path.realpath(sys.executable))')
    rm -rf "$folder"
    mkdir -p "$folder"
    touch "$unfinished"
    "$python" -m venv "$folder"
fi
echo "installing actcd into $folder, once"
# ACTCD_PURE skips compiling; the commands that need it compile later (tools/compiled.py).
ACTCD_PURE=1 "$folder/bin/python" -m tools.install --editable ".[$extra]"
rm "$unfinished"
