import { randomBytes } from 'node:crypto';
import { PutChannelInputSchema } from '@quorate/core/api/alerts';
import { createSealer } from '@quorate/pki/seal';
import { describe, expect, it } from 'vitest';
import { makeChannel, targetOf } from './channels';

const sealer = createSealer(randomBytes(32));
const make = (input: object, before?: ReturnType<typeof makeChannel>) =>
  makeChannel(PutChannelInputSchema.parse({ name: 'one', ...input }), { before, sealer, by: 'ada', newSecret: 'made' });
const MAIL = { kind: 'mail', from: 'quorate@n1', to: ['root@localhost'] };

describe('a channel', () => {
  it('shows nothing of its URL but the host', () => {
    const row = make({ kind: 'webhook', url: 'https://ada:word@hooks.example.net/T0/xyzzy?key=k' });
    expect(JSON.stringify(row)).not.toMatch(/word|xyzzy|made/);
    expect([row.origin, targetOf(row, sealer).secret]).toEqual(['https://hooks.example.net', 'made']);
  });

  it('that is put again as it is stays as it is', () => {
    const input = { kind: 'ntfy', url: 'https://ntfy.example.net/a', secret: 'token' };
    const row = make(input);
    expect([make(input, row), make({ kind: 'ntfy' }, row)]).toEqual([row, row]);
  });

  it('keeps its secret on the same host, and never takes it to another', () => {
    const row = make({ kind: 'ntfy', url: 'https://ntfy.example.net/a', secret: 'token' });
    const secretAt = (url: string) => targetOf(make({ kind: 'ntfy', url }, row), sealer).secret;
    expect(
      ['https://ntfy.example.net/b', 'http://ntfy.example.net/a', 'https://other.example.net/a'].map(secretAt),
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
  ])('is refused: %s', (why, input) => {
    expect(() => make(input)).toThrow(why);
  });
});
