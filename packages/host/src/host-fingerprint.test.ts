import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type HostFingerprint, isDifferentHost, readHostFingerprint } from './host-fingerprint';

let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-machine-'));
});
afterEach(() => rm(root, { recursive: true, force: true }));

const writeRootFile = async (file: string, text: string): Promise<void> => {
  await mkdir(join(root, file, '..'), { recursive: true });
  await writeFile(join(root, file), `${text}\n`);
};
const addNic = async (name: string, address: string, isPhysical = true): Promise<void> => {
  await writeRootFile(`sys/class/net/${name}/address`, address);
  await writeRootFile(`sys/class/net/${name}/addr_assign_type`, isPhysical ? '0' : '3');
  if (isPhysical) await writeRootFile(`sys/class/net/${name}/device/vendor`, '0x1af4');
};
const read = async (): Promise<HostFingerprint> => (await readHostFingerprint(root)) ?? { id: 'none', macs: [] };

describe('the host fingerprint', () => {
  it('consists of hashes of the machine ID and the physical MAC addresses', async () => {
    await writeRootFile('etc/machine-id', 'a'.repeat(32));
    await addNic('eth0', '52:54:00:00:00:01');
    await addNic('br0', '52:54:00:00:00:02', false);
    const fingerprint = await read();
    expect(fingerprint).toEqual({
      id: expect.stringMatching(/^[0-9a-f]{16}$/),
      macs: [expect.stringMatching(/^[0-9a-f]{16}$/)],
    });
    expect(JSON.stringify(fingerprint)).not.toMatch(/aaaa|52:54/);
  });

  it('is null in a container', async () => {
    await writeRootFile('etc/machine-id', 'a'.repeat(32));
    await writeRootFile('proc/self/mountinfo', '1 0 0:50 / / rw,relatime - overlay overlay rw,lowerdir=/a');
    expect(await readHostFingerprint(root)).toBeNull();
  });

  it('indicates another host if the machine ID differs or no MAC address matches', () => {
    const original: HostFingerprint = { id: 'a', macs: ['1', '2'] };
    expect(isDifferentHost(original, { id: 'b', macs: ['1', '2'] })).toBe(true);
    expect(isDifferentHost(original, { id: 'a', macs: ['3'] })).toBe(true);
    // These are the same host: one NIC was replaced, no NIC is present yet, or the machine ID is unknown.
    for (const current of [
      { id: 'a', macs: ['2', '3'] },
      { id: 'a', macs: [] },
      { id: null, macs: ['1'] },
    ])
      expect(isDifferentHost(original, current)).toBe(false);
  });
});
