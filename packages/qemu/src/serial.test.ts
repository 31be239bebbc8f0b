import { appendFileSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createSerial, LOG_BYTES } from './serial';

const setUp = () => {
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
  it('sends each viewer the end of the log and all later output exactly once', async () => {
    const { viewer, print } = setUp();
    print('one ');
    const first = viewer();
    print('two ');
    const second = viewer();
    print('three');
    await expect.poll(() => [first(), second()]).toEqual(['one two three', 'one two three']);
  });

  it('disconnects viewers if the log cannot be read', async () => {
    const { dir, serial } = setUp();
    const viewer = serial.view();
    rmSync(join(dir, 'console.log'));
    mkdirSync(join(dir, 'console.log/full'), { recursive: true });
    await expect.poll(() => viewer.errored).not.toBeNull();
  });

  it('limits the size of the log and the buffer of a stalled viewer', async () => {
    const { dir, serial, viewer, print } = setUp();
    const stalledViewer = serial.view();
    const fastViewer = viewer();
    for (let round = 0; round < 30; round += 1) {
      print(`${'x'.repeat(100_000)}<${round}>`);
      serial.trim();
      await expect.poll(() => fastViewer().slice(-4), { interval: 2 }).toContain(`<${round}>`);
    }
    expect(fastViewer().replaceAll(/[^x]/g, '')).toHaveLength(3_000_000);
    expect(stalledViewer.readableLength).toBeLessThan(300_000);
    expect(String(stalledViewer.read(stalledViewer.readableLength))).toContain('some output was skipped');
    expect(readdirSync(dir).reduce((bytes, name) => bytes + statSync(join(dir, name)).size, 0)).toBeLessThanOrEqual(
      2 * LOG_BYTES,
    );
    expect(serial.tail(6).toString()).toBe('xx<29>');
  });
});
