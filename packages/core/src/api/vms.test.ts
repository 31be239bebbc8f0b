import { describe, expect, it } from 'vitest';
import { CloudInitSchema } from './vms';

const isAccepted = (line: string): boolean => CloudInitSchema.safeParse({ user: 'ada', sshKeys: [line] }).success;

describe('SSH key validation in CloudInitSchema', () => {
  it.each([
    'ssh-ed25519 AAAA',
    'ecdsa-sha2-nistp256 AAAA= ada@laptop "work"',
    'sk-ssh-ed25519@openssh.com\tAAAA\tada',
    'cert-authority ssh-ed25519 AAAA',
    'from="10.0.0.0/8,192.168.1.*",no-pty ssh-rsa AAAA ada',
    'restrict,command="echo \\"a b\\"" ssh-ed25519 AAAA',
  ])('accepts %s', (line) => expect(isAccepted(line)).toBe(true));

  it.each([
    'AAAA',
    'not a key',
    'no-pty ssh-ed25519',
    'command="unclosed ssh-ed25519 AAAA',
    'no-pty, restrict ssh-ed25519 AAAA',
    'ssh-ed25519 AAAA\nssh-ed25519 BBBB',
    '-----BEGIN OPENSSH PRIVATE KEY-----',
  ])('rejects %j', (line) => expect(isAccepted(line)).toBe(false));
});
