// Tests the client against an appliance that violates the protocol. The drill `file-restore` uses the real guestfsd.

import { Duplex } from 'node:stream';
import { describe, expect, it } from 'vitest';
import { connectGuestfsd } from './daemon-client';

const words = (...values: number[]): Buffer =>
  Buffer.from(values.map((value) => value.toString(16).padStart(8, '0')).join(''), 'hex');
const text = (value: string): Buffer =>
  Buffer.concat([words(value.length), Buffer.from(value)], 4 + Math.ceil(value.length / 4) * 4);
const frame = (...parts: Buffer[]): Buffer => Buffer.concat([words(Buffer.concat(parts).length), ...parts]);
const header = (serial: number, status = 0): Buffer => words(0x2000_f5f5, 4, 0, 1, serial, 0, 0, 0, 0, status);
const chunk = (data: string): Buffer => frame(words(0), text(data));

const connect = async (...responses: Buffer[]) => {
  const socket = new Duplex({ read: () => undefined, write: (_bytes, _encoding, done) => done() });
  socket.on('error', () => undefined);
  for (const bytes of [words(0xf5f5_5ff5), ...responses]) socket.push(bytes);
  return { socket, guestfsd: await connectGuestfsd(socket) };
};

describe('the guestfsd client', () => {
  it('skips progress messages, and stays usable after an error of the daemon', async () => {
    const failure = frame(header(1, 1), text('ENOENT'), text('no such file'));
    const { guestfsd } = await connect(words(0xffff_5555, 0, 0, 0, 0, 0, 0), failure, frame(header(2), text('ext4')));
    await expect(guestfsd.call('statns', '/a')).rejects.toMatchObject({ errno: 'ENOENT', message: 'no such file' });
    expect((await guestfsd.call('vfs_type', '/dev/sda')).string()).toBe('ext4');
  });

  it('discards a directory that exceeds the limit, and reads the next one', async () => {
    const listing = (serial: number) => [frame(header(serial)), chunk('one\0tw'), chunk('o\0'), chunk('')];
    const { guestfsd } = await connect(...listing(1), ...listing(2));
    expect(await guestfsd.listNames('/', 7)).toBeNull();
    expect(await guestfsd.listNames('/', 8)).toBe('one\0two\0');
  });

  it.each([
    ['an oversized response', words(2 ** 30)],
    ['the response to another request', frame(header(7))],
    ['an incomplete header', frame(words(0x2000_f5f5))],
  ])('closes the connection after %s', async (_title, response) => {
    const { guestfsd, socket } = await connect(response);
    await expect(guestfsd.call('lvs')).rejects.toMatchObject({ code: 'QEMU_FAILED' });
    expect(socket.destroyed).toBe(true);
  });
});
