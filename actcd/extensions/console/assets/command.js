// Commands that the visitor can paste into a shell.

const quoted = (word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`);

/** A command for the member at url, which logs in as the session has. Its files have the names that actcd cert gives them. */
export function command(words, url, { user, certificate_name: certified }) {
  const isSecure = url.startsWith("https:");
  const hasCertificate = isSecure && certified;
  return ["actcd", ...words, `--endpoints=${url}`, isSecure && "--cacert=certs/ca.pem",
    hasCertificate && `--cert=certs/users/${certified}.pem`, hasCertificate && `--key=certs/users/${certified}.key`,
    user && !(hasCertificate && user === certified) && `--user=${user}`].filter(Boolean).map(quoted).join(" ");
}
