import { Readable } from 'node:stream';
import { setImmediate as nextTick } from 'node:timers/promises';
import { readPasswordFromInput } from '@quorate/daemon/cli/read-password';
import { afterEach, expect, it, vi } from 'vitest';
import { processTerminal } from './terminal';

const TEXT = 'Grüße 10 €';

async function* byteByByte(): AsyncGenerator<Buffer> {
  for (const byte of Buffer.from(TEXT)) {
    await nextTick();
    yield Buffer.of(byte);
  }
}
afterEach(() => void vi.restoreAllMocks());

it.each([
  ['quorate', () => processTerminal({}).readInput()],
  ['quorated', readPasswordFromInput],
])('%s decodes multibyte characters that are split across chunks of standard input', async (_program, read) => {
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(
    Readable.from(byteByByte(), { objectMode: false }) as typeof process.stdin,
  );
  expect(await read()).toBe(TEXT);
});
