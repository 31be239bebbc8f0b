import { getEncryptedSize } from '@quorate/kit/age';
import { expect, it } from 'vitest';
import { tinyImage } from '../storage/pools/ready-image';
import { type Content, withContentBucket } from './content';
import type { SiteDeps } from './deps';

const image = tinyImage();

const countCopies = (content: Content, sizeBytes: number): Promise<number> => {
  const objects = { list: async () => [{ key: 'content/id.key', sizeBytes }], close: () => undefined };
  const deps = {
    policy: { bucket: async () => ({ current: { folder: '' }, former: [], open: async () => objects }) },
    clusterKey: () => ({ keyId: 'key', deriveKey: () => Buffer.alloc(32) }),
  };
  const { signal } = new AbortController();
  return withContentBucket(deps as unknown as SiteDeps, signal, async (bucket) => bucket.findCopies(content).length);
};

it.each<Content>([
  { kind: 'file', id: 'id', name: 'tiny', file: image },
  { kind: 'image', id: 'id', name: 'tiny', image, baseSha256: image.sha256 },
])('does not count a truncated $kind as a copy', async (content) => {
  const sizeBytes = getEncryptedSize(image.sizeBytes);
  expect(await countCopies(content, sizeBytes)).toBe(1);
  expect(await countCopies(content, sizeBytes - 1)).toBe(0);
});
