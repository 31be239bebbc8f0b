import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { isOtherMachine, type Machine, readMachine } from './machine';

let root: string;
beforeEach(async () => {
  root = await mkdtemp(join(tmpdir(), 'quorate-machine-'));
});
afterEach(() => rm(root, { recursive: true, force: true }));

const put = async (file: string, text: string): Promise<void> => {
  await mkdir(join(root, file, '..'), { recursive: true });
  await writeFile(join(root, file), `${text}\n`);
};
const card = async (name: string, address: string, isReal = true): Promise<void> => {
  await put(`sys/class/net/${name}/address`, address);
  await put(`sys/class/net/${name}/addr_assign_type`, isReal ? '0' : '3');
  if (isReal) await put(`sys/class/net/${name}/device/vendor`, '0x1af4');
};
const read = async (): Promise<Machine> => (await readMachine(root)) ?? { id: 'none', cards: [] };

describe('a machine', () => {
  it('is known by its id and its network cards, of which neither is told', async () => {
    await put('etc/machine-id', 'a'.repeat(32));
    await card('eth0', '52:54:00:00:00:01');
    await card('br0', '52:54:00:00:00:02', false);
    const found = await read();
    expect(found).toEqual({
      id: expect.stringMatching(/^[0-9a-f]{16}$/),
      cards: [expect.stringMatching(/^[0-9a-f]{16}$/)],
    });
    expect(JSON.stringify(found)).not.toMatch(/aaaa|52:54/);
  });

  it('tells nothing in a container, which is made anew all the time', async () => {
    await put('etc/machine-id', 'a'.repeat(32));
    await put('proc/self/mountinfo', '1 0 0:50 / / rw,relatime - overlay overlay rw,lowerdir=/a');
    expect(await readMachine(root)).toBeNull();
  });

  it('is another one with another id, or with none of its cards', () => {
    const one: Machine = { id: 'a', cards: ['1', '2'] };
    expect(isOtherMachine(one, { id: 'b', cards: ['1', '2'] })).toBe(true);
    expect(isOtherMachine(one, { id: 'a', cards: ['3'] })).toBe(true);
    // One card was replaced, or none is there yet; or the id is not known.
    for (const now of [
      { id: 'a', cards: ['2', '3'] },
      { id: 'a', cards: [] },
      { id: null, cards: ['1'] },
    ])
      expect(isOtherMachine(one, now)).toBe(false);
  });
});
