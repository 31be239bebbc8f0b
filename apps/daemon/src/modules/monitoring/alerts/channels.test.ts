import { randomBytes } from 'node:crypto';
import { PutChannelInputSchema } from '@quorate/core/api/alerts';
import { createSecretCipher } from '@quorate/pki/secret-cipher';
import { describe, expect, it } from 'vitest';
import { buildChannelRecord, decryptTarget } from './channels';

const cipher = createSecretCipher(randomBytes(32));
const build = (input: object, before?: ReturnType<typeof buildChannelRecord>) =>
  buildChannelRecord(PutChannelInputSchema.parse({ name: 'one', ...input }), {
    before,
    cipher,
    by: 'ada',
    newSecret: 'made',
  });
const MAIL = { kind: 'mail', from: 'quorate@n1', to: ['root@localhost'] };

describe('buildChannelRecord', () => {
  it('stores only the origin of the URL in plain text', () => {
    const record = build({ kind: 'webhook', url: 'https://ada:word@hooks.example.net/T0/xyzzy?key=k' });
    expect(JSON.stringify(record)).not.toMatch(/word|xyzzy|made/);
    expect([record.origin, decryptTarget(record, cipher).secret]).toEqual(['https://hooks.example.net', 'made']);
  });

  it('returns an identical record if the input has not changed', () => {
    const input = { kind: 'ntfy', url: 'https://ntfy.example.net/a', secret: 'token' };
    const record = build(input);
    expect([build(input, record), build({ kind: 'ntfy' }, record)]).toEqual([record, record]);
  });

  it('keeps the secret for the same origin and drops it for another origin', () => {
    const record = build({ kind: 'ntfy', url: 'https://ntfy.example.net/a', secret: 'token' });
    const secretAfterUrlChange = (url: string) => decryptTarget(build({ kind: 'ntfy', url }, record), cipher).secret;
    expect(
      ['https://ntfy.example.net/b', 'http://ntfy.example.net/a', 'https://other.example.net/a'].map(
        secretAfterUrlChange,
      ),
    ).toEqual(['token', null, null]);
  });

  it.each<[string, object]>([
    ['a URL is required', { kind: 'webhook' }],
    ['must start with https://', { kind: 'slack', url: 'smtp://mail.example.net' }],
    ['must start with smtp://', { ...MAIL, url: 'https://mail.example.net' }],
    ['requires a sender', { kind: 'mail', url: 'smtp://localhost' }],
    ['apply only to email alert channels', { ...MAIL, kind: 'ntfy', url: 'https://ntfy.example.net/a' }],
    ['password of SMTP user ada is required', { ...MAIL, url: 'smtp://ada@mail.example.net' }],
    ['instead of including it in the URL', { ...MAIL, url: 'smtp://ada:word@mail.example.net' }],
    ['requires a username', { ...MAIL, url: 'smtp://mail.example.net', secret: 'word' }],
  ])('rejects invalid input with "%s"', (message, input) => {
    expect(() => build(input)).toThrow(message);
  });
});
