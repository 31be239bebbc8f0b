import { describe, expect, it } from 'vitest';
import { findKeyProblem, parseAuthorizedKey, splitKeyLines } from './authorized-keys';

const encode = (...fields: string[]): string =>
  btoa(fields.map((field) => String.fromCharCode(0, 0, field.length >> 8, field.length & 255) + field).join(''));
const DATA = encode('ssh-ed25519', 'k'.repeat(32));
const KEY = `ssh-ed25519 ${DATA}`;
const RSA = encode('ssh-rsa', 'e', 'n'.repeat(2_049));

describe('SSH key validation', () => {
  it.each([
    KEY,
    `ecdsa-sha2-nistp256 ${encode('ecdsa-sha2-nistp256', 'nistp256', 'q')} ada@laptop "work" Zoë 🔑`,
    `sk-ssh-ed25519@openssh.com\t${encode('sk-ssh-ed25519@openssh.com', 'k', 'ssh:')}\tada`,
    `cert-authority,principals="a,b" ${KEY}`,
    `from="10.0.0.0/8,192.168.1.*",no-pty ssh-rsa ${RSA} ada`,
    `rsa-sha2-512 ${RSA}`,
    `restrict,command="echo \\"a b\\"" ${KEY}`,
    `\ufeff# team\r\n\r\n  ${KEY} ada \r\n${KEY}\r\n`,
  ])('accepts key text %#', (text) => expect(findKeyProblem(text)).toBeNull());

  it.each([
    [DATA, 'not an SSH public key'],
    ['no-pty ssh-ed25519', 'not an SSH public key'],
    [`command="unclosed ${KEY}`, 'not an SSH public key'],
    [`no-pty, restrict ${KEY}`, 'not an SSH public key'],
    ['# only a comment\n', 'no SSH public key'],
    [KEY.slice(0, -1), 'truncated'],
    [KEY.slice(0, -4), 'truncated'],
    [`ssh-rsa ${encode('ssh-rsa', 'e')}`, 'truncated'],
    [`ssh-rsa ${DATA}`, 'corrupt'],
    [`${KEY}\n${KEY.slice(0, 40)}\n${KEY.slice(40)}`, '(key 2)'],
    ['-----BEGIN OPENSSH PRIVATE KEY-----\nb3Bl', '".pub" file'],
    ['PuTTY-User-Key-File-3: ssh-ed25519\nEncryption: none', 'puttygen'],
    [`---- BEGIN SSH2 PUBLIC KEY ----\n${DATA}`, 'ssh-keygen -i'],
  ])('rejects key text %#', (text, problem) => expect(findKeyProblem(text)).toContain(problem));

  it('splits a file into its keys, and finds the key behind its options', () => {
    const lines = splitKeyLines(`# team\r\nno-pty ${KEY} ada\r\n`);
    expect(lines.map(parseAuthorizedKey)).toMatchObject([{ type: 'ssh-ed25519', data: DATA, comment: 'ada' }]);
  });
});
