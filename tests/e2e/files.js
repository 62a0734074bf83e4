// Temporary files. All are in one folder, which is removed when the process ends.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';

export const folder = mkdtempSync(`${tmpdir()}/grapevine-e2e-`);
process.on('exit', () => rmSync(folder, { recursive: true, maxRetries: 3 }));

export const makeFolder = () => mkdtempSync(`${folder}/`);

export const replaceFile = (path, text) => {
  writeFileSync(`${path}.new`, text, { mode: 0o600 });
  renameSync(`${path}.new`, path);
};

export const makeFile = (text, name = 'file') => {
  const path = `${makeFolder()}/${name}`;
  replaceFile(path, text);
  return path;
};

// The complete lines of a JSON log that contain `text`.
export const jsonLinesOf = (path, text = '') =>
  readFileSync(path, 'utf8').split('\n').slice(0, -1).filter((line) => line.includes(text)).map((line) => JSON.parse(line));

// A certificate for "IP:..." or "DNS:...", self-signed unless there is an `issuer`. Its key is in the file `path`.key.
export const certificateFor = (subject, issuer) => {
  const path = `${makeFolder()}/certificate.pem`;
  const signing = issuer ? ['-CA', issuer.path, '-CAkey', `${issuer.path}.key`, '-addext', 'basicConstraints=CA:FALSE'] : [];
  execFileSync('openssl', ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-noenc', ...signing,
    '-subj', `/CN=${subject}`, '-addext', `subjectAltName=${subject}`, '-keyout', `${path}.key`, '-out', path],
  { stdio: 'pipe' });
  return { path, cert: readFileSync(path), key: readFileSync(`${path}.key`) };
};
