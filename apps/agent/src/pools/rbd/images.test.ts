import { expect, it } from 'vitest';
import type { CephTools } from './ceph-tools';
import { sweepImages } from './images';

it('sweeps an old incomplete image unless a client has it open', async () => {
  const nowMs = 30 * 3_600_000;
  const abandoned = '.quorate-part-0-a';
  const uploading = '.quorate-part-0-b';
  const recent = `.quorate-part-${nowMs}-c`;
  const images = new Set([abandoned, uploading, recent, 'web-disk0.raw']);
  const blocklisted: string[] = [];
  const ceph: Partial<CephTools> = {
    toSpec: (name) => name,
    listImages: async () => [...images],
    listWatchers: async (name) => (name === uploading ? ['192.0.2.1:0/7'] : []),
    blocklist: async (address) => void blocklisted.push(address),
    rbd: async (args) => {
      if (args[0] === 'rm') images.delete(args.at(-1) ?? '');
      return '';
    },
  };
  await sweepImages({ pool: { name: 'ceph', type: 'rbd', path: 'vms' }, ceph: ceph as CephTools, nowMs: () => nowMs });
  expect([...images]).toEqual([uploading, recent, 'web-disk0.raw']);
  expect(blocklisted).toEqual([]);
});
