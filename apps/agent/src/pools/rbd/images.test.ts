import { expect, it } from 'vitest';
import type { CephTools } from './ceph-tools';
import { sweepImages } from './images';

it('sweeps an old incomplete image unless a client has it open, or a crash has left it with its final name too', async () => {
  const nowMs = 30 * 3_600_000;
  const abandoned = '.quorate-part-0-a';
  const uploading = '.quorate-part-0-b';
  const recent = `.quorate-part-${nowMs}-c`;
  const halfRenamed = `.quorate-part-0-d.${Buffer.from('web-disk0.raw').toString('base64url')}`;
  const outrun = `.quorate-part-0-e.${Buffer.from('web-disk0.raw').toString('base64url')}`;
  const images = new Set([abandoned, uploading, recent, halfRenamed, outrun, 'web-disk0.raw']);
  const blocklisted: string[] = [];
  const ceph: Partial<CephTools> = {
    toSpec: (name) => name,
    listImages: async () => [...images],
    readObject: async (object) => {
      const name = object.slice('rbd_id.'.length);
      return images.has(name)
        ? { version: '1', text: name === halfRenamed ? 'web-disk0.raw' : name }
        : { version: '0', text: '' };
    },
    writeObject: async () => false,
    listWatchers: async (name) => (name === uploading ? ['192.0.2.1:0/7'] : []),
    blocklist: async (address) => void blocklisted.push(address),
    rbd: async (args) => {
      if (args[0] === 'rm') images.delete(args.at(-1) ?? '');
      return '';
    },
  };
  await sweepImages({ pool: { name: 'ceph', type: 'rbd', path: 'vms' }, ceph: ceph as CephTools, nowMs: () => nowMs });
  expect([...images]).toEqual([uploading, recent, halfRenamed, 'web-disk0.raw']);
  expect(blocklisted).toEqual([]);
});
