import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createSerial, LOG_BYTES } from './serial';

const open = () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-serial-'));
  const serial = createSerial(dir);
  onTestFinished(() => {
    serial.close();
    rmSync(dir, { recursive: true });
  });
  const viewer = () => {
    let text = '';
    serial.view().on('data', (chunk: Buffer) => (text += chunk.toString()));
    return () => text;
  };
  return { dir, serial, viewer, print: (text: string) => appendFileSync(join(dir, 'console.log'), text) };
};

describe('a serial console', () => {
  it('gives each viewer the end of the log and what follows, each byte once', async () => {
    const { viewer, print } = open();
    print('one ');
    const first = viewer();
    print('two ');
    const second = viewer();
    print('three');
    await expect.poll(() => [first(), second()]).toEqual(['one two three', 'one two three']);
  });

  it('sends its viewers away when the log cannot be read', async () => {
    const { dir, serial } = open();
    const viewer = serial.view();
    rmSync(join(dir, 'console.log'));
    mkdirSync(join(dir, 'console.log/full'), { recursive: true });
    await expect.poll(() => viewer.errored).not.toBeNull();
  });

  it('keeps its log, and what waits for a viewer that does not read, within bounds', async () => {
    const { dir, serial, viewer, print } = open();
    const stuck = serial.view();
    const quick = viewer();
    for (let round = 0; round < 30; round += 1) {
      print(`${'x'.repeat(100_000)}<${round}>`);
      serial.trim();
      await expect.poll(() => quick().slice(-4), { interval: 2 }).toContain(`<${round}>`);
    }
    expect(quick().replaceAll(/[^x]/g, '')).toHaveLength(3_000_000);
    expect(stuck.readableLength).toBeLessThan(300_000);
    expect(String(stuck.read())).toContain('some output was skipped');
    expect(readdirSync(dir).reduce((bytes, name) => bytes + statSync(join(dir, name)).size, 0)).toBeLessThanOrEqual(
      2 * LOG_BYTES,
    );
    expect(serial.tail(6).toString()).toBe('xx<29>');
  });
});
