// Tests the upload with files that the `openssl` command creates.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CertificateUploadSchema } from '@quorate/core/api/certificates';
import { DAY_MS } from '@quorate/core/units';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { certificateUploadParser } from './certificate-upload';
import { describeCertificate, describeChain } from './describe-certificates';

const NAME = '-addext subjectAltName=DNS:quorate.example.net';
const TRIPLE_DES = '-keypbe PBE-SHA1-3DES -certpbe PBE-SHA1-3DES -macalg sha1';
const UNICODE = 'pä€密🔑';

let dir: string;
const openssl = (args: string) => execFileSync('openssl', args.trim().split(/ +/), { cwd: dir, stdio: 'pipe' });
const read = (...names: string[]) => names.map((name) => readFileSync(join(dir, name), 'utf8')).join('');
const issue = (key: string, ca: string, options = NAME) =>
  openssl(`req -x509 -days 30 -subj /CN=leaf -key ${key}.key -CA ${ca}.crt -CAkey ${ca}.key ${options}`).toString();
const parse = (files: (string | Buffer)[], password = '', inDays = 0) =>
  certificateUploadParser.parse({
    files: files.map((file) => Buffer.from(file).toString('base64')),
    password,
    nowMs: Date.now() + inDays * DAY_MS,
  });
const WRONG_PASSWORD = expect.objectContaining({ code: 'CERTIFICATE_PASSWORD_WRONG' });

beforeAll(() => {
  dir = mkdtempSync(join(tmpdir(), 'quorate-upload-'));
  for (const [name, bits] of Object.entries({ rsa: 2048, 'rsa-ca': 2048, small: 512 }))
    openssl(`genrsa -out ${name}.key ${bits}`);
  for (const [name, curve] of Object.entries({ ec: 'P-256', 'ec-ca': 'P-384', koblitz: 'secp256k1' }))
    openssl(`genpkey -algorithm ec -pkeyopt ec_paramgen_curve:${curve} -out ${name}.key`);
  openssl('req -x509 -days 90 -subj /CN=root -key rsa-ca.key -out rsa-ca.crt');
  openssl('req -x509 -subj /CN=small -key small.key -out small.crt');
  issue('ec-ca', 'rsa-ca', '-subj /CN=intermediate -days 10 -out ec-ca.crt');
});
afterAll(() => rmSync(dir, { recursive: true }));

it.each([
  ['rsa', 'rsa-ca', '', 'secret', ''],
  ['rsa', 'ec-ca', '', UNICODE, ''],
  ['ec', 'rsa-ca', '', 'pässwort', ''],
  ['ec', 'ec-ca', '', '', ''],
  ['rsa', 'ec-ca', '-legacy', '', ''],
  ['ec', 'rsa-ca', '-legacy', UNICODE, ''],
  ['rsa', 'rsa-ca', `${TRIPLE_DES} -LMK -CSP Microsoft -keyex -name web`, 'secret', ''],
  ['rsa', 'rsa-ca', '', 'secret', '-sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:20'],
])('reads PKCS#12 with an %s key from %s, options "%s" and password "%s" %s', (...row) => {
  const [key, ca, options, password, signature] = row;
  const certPem = issue(key, ca, `${NAME} ${signature}`) + read(`${ca}.crt`);
  writeFileSync(join(dir, 'chain'), certPem);
  const file = openssl(`pkcs12 -export -in chain -inkey ${key}.key -passout pass:${password} ${options}`);
  expect(parse([file], password)).toEqual({ certPem, keyPem: read(`${key}.key`), warnings: [] });
  expect(() => parse([file], 'wröng')).toThrow(WRONG_PASSWORD);
  expect(() => parse([file.subarray(0, -9)], password)).toThrow('corrupt');
});

it('orders a PEM chain, and reports the expired and unrelated certificates of a bundle', () => {
  const leaf = issue('ec', 'ec-ca');
  const warnings = [expect.stringMatching(/"leaf" in file 1 .* expired/), expect.stringContaining('does not use it')];
  const expected = { certPem: leaf + read('ec-ca.crt', 'rsa-ca.crt'), keyPem: read('ec.key'), warnings };
  const others = issue('ec', 'ec-ca', '-days 1') + issue('rsa', 'rsa-ca');
  const parts = [others, read('rsa-ca.crt', 'ec.key', 'rsa-ca.crt'), leaf, read('ec-ca.crt')];
  expect(parse(parts, '', 2)).toEqual(expected);
  expect(parse([`\uFEFF${parts.join('Bag Attributes\n').replaceAll('\n', '\r\n')}`], '', 2)).toEqual(expected);
});

const PKCS7 = 'crl2pkcs7 -nocrl -certfile rsa-ca.crt -certfile ec-ca.crt';
const toText = (args: string): string => openssl(args).toString();

it.each<[string, () => (string | Buffer)[]]>([
  ['PKCS#7 in PEM', () => [openssl(PKCS7)]],
  ['PKCS#7 in DER', () => [openssl(`${PKCS7} -outform der`)]],
  ['PKCS#7 with the label of a Windows CA', () => [toText(PKCS7).replaceAll('PKCS7', 'CERTIFICATE')]],
  ['PKCS#7 in plain Base64', () => [toText(PKCS7).replaceAll(/-----.*/g, '')]],
  ['DER', () => ['rsa-ca', 'ec-ca'].map((ca) => openssl(`x509 -in ${ca}.crt -outform der`))],
  ['trusted certificates', () => ['rsa-ca', 'ec-ca'].map((ca) => openssl(`x509 -in ${ca}.crt -addtrust serverAuth`))],
  ['repeated files', () => [openssl(PKCS7), read('rsa-ca.crt'), read('ec-ca.crt'), read('ec-ca.crt', 'rsa-ca.crt')]],
])('serves a chain that arrives as %s, in any order', (_form, createChain) => {
  issue('ec', 'ec-ca', `${NAME} -out leaf.crt`);
  const files = [openssl('x509 -in leaf.crt -outform der'), ...createChain(), read('ec.key')];
  const expected = { certPem: read('leaf.crt', 'ec-ca.crt', 'rsa-ca.crt'), keyPem: read('ec.key'), warnings: [] };
  expect([parse(files), parse(files.toReversed())]).toEqual([expected, expected]);
  expect(CertificateUploadSchema.safeParse({ files: files.map(() => 'AAAA') }).success).toBe(true);
  expect(describeChain(expected.certPem)).toEqual({ chain: ['leaf', 'intermediate', 'root'], warnings: [] });
});

it.each([
  ['rsa', 'rsa -traditional'],
  ['ec', 'ec'],
  ['ec', 'pkcs8 -topk8 -nocrypt'],
  ['rsa', 'pkcs8 -topk8 -passout pass:secret'],
])('reads an %s key in DER from "openssl %s", with the whole chain in PKCS#7', (key, command) => {
  issue(key, 'ec-ca', `${NAME} -out leaf.crt`);
  const files = [openssl(`${PKCS7} -certfile leaf.crt`), openssl(`${command} -in ${key}.key -outform der`)];
  const certPem = read('leaf.crt', 'ec-ca.crt', 'rsa-ca.crt');
  expect(parse(files, 'secret')).toEqual({ certPem, keyPem: read(`${key}.key`), warnings: [] });
});

it('prefers a cross-signed root in any order, and reports the other parts', () => {
  openssl('req -x509 -subj /CN=old-root -key rsa.key -out rsa.crt');
  const leaf = issue('ec', 'rsa-ca');
  const cross = issue('rsa-ca', 'rsa', '-subj /CN=root');
  const files = [leaf, read('rsa-ca.crt'), cross, read('ec.key') + toText('req -new -subj /CN=leaf -key ec.key')];
  expect(parse(files.toReversed()).certPem).toBe(leaf + cross);
  expect(parse(files)).toMatchObject({
    certPem: leaf + cross,
    warnings: [expect.stringContaining('"root" in file 2'), expect.stringContaining('CERTIFICATE REQUEST in file 4')],
  });
});

it('warns about a missing issuer, and names a file that it rejects', () => {
  const files = [issue('ec', 'ec-ca'), read('ec.key')];
  expect(describeChain(parse(files).certPem).warnings).toEqual([expect.stringContaining('"intermediate" is missing')]);
  const upload = { files: [...files, read('rsa-ca.crt')].map(btoa), fileNames: ['a', 'b', 'root.crt'] };
  expect(() => certificateUploadParser.parse({ ...upload, nowMs: Date.now() })).toThrow(
    expect.objectContaining({
      message: 'root.crt contains "root", which is not in the chain of the certificate',
      hint: expect.stringContaining('continues with "intermediate"'),
    }),
  );
});

it.each([
  ['rsa', '-aes256'],
  ['rsa', '-traditional -des3'],
  ['ec', '-traditional -aes128'],
])('decrypts an %s key in PEM with %s', (key, options) => {
  const files = [issue(key, 'ec-ca'), openssl(`pkey -in ${key}.key ${options} -passout pass:${UNICODE}`)];
  expect(parse(files, UNICODE).keyPem).toBe(read(`${key}.key`));
  expect(() => parse(files, 'wrong')).toThrow(WRONG_PASSWORD);
  expect(() => parse(files)).toThrow('requires a password');
});

it('accepts and describes a certificate without a subject', () => {
  const { certPem } = parse([issue('ec', 'ec-ca', `${NAME} -subj /`), read('ec.key')]);
  expect(describeCertificate(certPem, { use: 'uploaded', isRenewed: false })).toMatchObject({ subject: '' });
});

it.each<[string, () => unknown]>([
  ['file 1 is corrupt, is not PEM', () => parse(['hello'])],
  ['file 2 is corrupt', () => parse([read('ec.key'), ''])],
  ['UTF-16', () => parse([Buffer.from(`\uFEFF${read('ec-ca.crt')}`, 'utf16le')])],
  [
    'corrupt',
    () => parse([Buffer.concat(['ec-ca', 'rsa-ca'].map((ca) => openssl(`x509 -in ${ca}.crt -outform der`)))]),
  ],
  ['corrupt', () => parse([read('ec-ca.crt', 'rsa-ca.crt').slice(20)])],
  ['file 3 contains no cert', () => parse([issue('ec', 'ec-ca'), read('ec.key'), openssl('pkey -in ec.key -pubout')])],
  ['corrupt', () => parse([issue('ec', 'ec-ca'), read('ec.key', 'ec-ca.crt').slice(0, -50)])],
  ['no private key', () => parse([read('ec-ca.crt')])],
  ['no certificate', () => parse([read('ec.key')])],
  ['several private keys', () => parse([read('ec.key', 'rsa.key')])],
  ['more than 64', () => parse([read('ec.key'), read('ec-ca.crt').repeat(65)])],
  ['does not match', () => parse([issue('ec', 'ec-ca'), read('rsa.key')])],
  ['the certificate expired', () => parse([issue('ec', 'ec-ca'), read('ec.key')], '', 31)],
  ["issuer's certificate expired", () => parse([issue('ec', 'ec-ca'), read('ec.key', 'ec-ca.crt')], '', 11)],
  ['not valid before', () => parse([issue('ec', 'ec-ca'), read('ec.key')], '', -1)],
  ['2048', () => parse([issue('small', 'ec-ca'), read('small.key')])],
  ['P-256', () => parse([issue('koblitz', 'ec-ca'), read('koblitz.key')])],
  ['no DNS name', () => parse([issue('ec', 'ec-ca', '-addext subjectAltName=IP:192.0.2.1'), read('ec.key')])],
  ['key usage', () => parse([issue('ec', 'ec-ca', `${NAME} -addext extendedKeyUsage=clientAuth`), read('ec.key')])],
  ['TLS cannot use', () => parse([issue('ec', 'small'), read('ec.key', 'small.crt')])],
])('rejects an upload with the reason "%s"', (reason, upload) => {
  expect(upload).toThrow(
    expect.objectContaining({ code: 'CERTIFICATE_UNUSABLE', message: expect.stringContaining(reason) }),
  );
});
