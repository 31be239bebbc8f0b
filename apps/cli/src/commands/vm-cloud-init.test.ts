import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { expect, it, onTestFinished } from 'vitest';
import type { Session } from '../session';
import { readCloudInit } from './vm-cloud-init';

const TEXT = '#cloud-config\nfqdn: köln\n';

const read = async (bytes: Buffer, allowInvalid?: true) => {
  const dir = await mkdtemp(join(tmpdir(), 'quorate-user-data-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const userData = join(dir, 'user-data');
  await writeFile(userData, bytes);
  return (await readCloudInit({} as Session, { userData, ...(allowInvalid && { allowInvalid }) }))?.userDataBase64;
};

it.each([
  ['UTF-16', Buffer.from(`\ufeff${TEXT}`, 'utf16le')],
  ['UTF-16', Buffer.from(TEXT, 'utf16le')],
  ['UTF-16', Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16()],
  ['Windows-1252', Buffer.from(TEXT, 'latin1')],
])('says how to convert user data in %s', async (encoding, bytes) => {
  await expect(read(bytes)).rejects.toMatchObject({
    message: expect.stringContaining(encoding),
    hint: expect.stringMatching(/^Save it as UTF-8\./),
  });
  expect(await read(bytes, true)).toBe(bytes.toString('base64'));
});

it.each([
  ['text', Buffer.from(`\ufeff${TEXT}\r\n`)],
  ['gzip', gzipSync(TEXT)],
  ['a script with a payload', Buffer.from('#!/bin/sh\nexit\n\0\xff', 'latin1')],
])('sends %s unchanged', async (_, bytes) => expect(await read(bytes)).toBe(bytes.toString('base64')));
