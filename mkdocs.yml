# The manual as a site: "make docs" builds it. tools/manual/ adds the generated pages and the documents of this folder.
site_name: actcd
site_description: An etcd v3 server in Python
site_dir: build/site
strict: true
use_directory_urls: false # so that the pages also open as files
hooks: [tools/manual/hooks.py]

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  font: false # fonts would come from another host
  logo: theme/icon.svg
  favicon: theme/icon.svg
  features: [navigation.tabs, navigation.sections, navigation.footer, content.code.copy, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default, primary: custom, accent: custom}
    - {media: "(prefers-color-scheme: dark)", scheme: slate, primary: custom, accent: custom}
extra_css: [theme/manual.css]
extra: {generator: false}

markdown_extensions:
  - def_list
  - md_in_html
  - pymdownx.highlight: {pygments_lang_class: true}
  - pymdownx.superfences
  - sane_lists # a list that continues after a paragraph keeps its numbers
  - toc: {permalink: true, toc_depth: 3}

plugins:
  - search
  - mkdocstrings:
      handlers:
        python:
          paths: [.]
          options:
            filters: ["!^_"]
            heading_level: 2
            inherited_members: true
            merge_init_into_class: true
            members_order: source
            separate_signature: true
            show_attribute_values: false
            show_bases: false
            show_if_no_docstring: true
            show_labels: false
            show_root_full_path: false
            show_root_toc_entry: false
            show_signature_annotations: true
            show_source: false

# Pages appear under their own titles, in the groups of README's table.
nav:
  - Start:
      - Overview: index.md
      - Quick start: quick-start.md
      - Tutorials:
          - tutorial.md
          - adding-an-extension.md
          - testing.md
      - Changelog: changelog.md
  - Guides:
      - Run:
          - cluster.md
          - operating.md
          - securing.md
          - sizing.md
          - maintenance.md
          - upgrading.md
          - upgrading-older.md
          - proxies.md
      - Observe:
          - monitoring.md
          - console.md
          - tenants.md
      - Repair:
          - troubleshooting.md
          - recovery.md
          - failures.md
          - full-disks.md
          - failing-disks.md
      - Back up and move:
          - archive.md
          - archive-buckets.md
          - migrating.md
          - levels.md
      - Program:
          - client.md
          - long-commands.md
          - embedding.md
          - deploying-extensions.md
          - schemas.md
          - webhooks.md
          - torchrun.md
  - Reference:
      - Settings: reference/settings.md
      - Commands: reference/commands.md
      - Metrics: reference/metrics.md
      - limits.md
      - grpcio.md
      - compatibility.md
      - benchmark.md
      - extensions.md
      - archive-reference.md
      - log-events.md
      - security.md
      - advisories.md
      - glossary.md
      - Python API:
          - reference/client.md
          - reference/testing.md
          - reference/embedding.md
          - reference/extension.md
  - Internals:
      - Architecture: architecture.md
      - internals/source-map.md
      - internals/actors.md
      - internals/requests.md
      - internals/overload.md
      - internals/mvcc.md
      - internals/raft-loop.md
      - internals/raft-deviations.md
      - internals/failover.md
      - internals/seats.md
      - internals/simulation.md
      - internals/failpoints.md
      - internals/dependencies.md
      - Internals of libraries: internals/library-internals.md
      - Contributing: contributing.md
      - Formats:
          - internals/wal-format.md
          - internals/bbolt-format.md
          - internals/archive-format.md
