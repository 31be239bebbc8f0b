// Tests the health check `IMAGE_UNAVAILABLE` with two nodes that respond from memory.

import { beforeEach, expect, it } from 'vitest';
import type { ImageRecord } from '../../resources/definitions/pool';
import type { PoolsDeps } from './deps';
import { createUnavailableImageFinder } from './image-copies';
import { getTinyImageRecord } from './ready-image';

const { signal } = new AbortController();
const GOLDEN: ImageRecord = { ...getTinyImageRecord(), name: 'golden' };
let images: ImageRecord[];
let copies: Record<string, 'stored' | 'missing' | 'unreachable'>;
let calledNodes: string[];
let findUnavailable: ReturnType<typeof createUnavailableImageFinder>;

beforeEach(() => {
  images = [GOLDEN];
  copies = { n1: 'missing', n2: 'missing' };
  calledNodes = [];
  const call = async ({ node }: { readonly node: string }) => {
    calledNodes.push(node);
    if (copies[node] === 'unreachable') throw new Error(`${node} is not connected`);
    return { sizeBytes: copies[node] === 'stored' ? 1 : null };
  };
  const deps = {
    nodes: async () => Object.keys(copies).map((name) => ({ name })),
    links: { connectedNodes: () => Object.keys(copies), call },
    store: {
      pools: { read: async () => ({ all: () => [] }) },
      images: { read: async () => ({ all: () => images.map((value) => ({ value })) }) },
    },
  };
  findUnavailable = createUnavailableImageFinder(deps as unknown as PoolsDeps);
});

it('reports an image after two consecutive checks without a copy, until a copy is found', async () => {
  expect(await findUnavailable(signal)).toEqual([]);
  expect(await findUnavailable(signal)).toEqual([{ image: 'golden', canDownload: false, silentHosts: [] }]);
  copies = { n1: 'missing', n2: 'stored' };
  expect(await findUnavailable(signal)).toEqual([]);
  copies = { n1: 'missing', n2: 'unreachable' };
  expect(await findUnavailable(signal)).toEqual([]);
  expect(await findUnavailable(signal)).toEqual([{ image: 'golden', canDownload: false, silentHosts: ['n2'] }]);
});

it('calls only the node that had the copy, and finds a copy that has moved', async () => {
  copies = { n1: 'missing', n2: 'stored' };
  await findUnavailable(signal);
  calledNodes = [];
  await findUnavailable(signal);
  expect(calledNodes).toEqual(['n2']);
  copies = { n1: 'stored', n2: 'missing' };
  await findUnavailable(signal);
  expect(await findUnavailable(signal)).toEqual([]);
});

it('ignores replicated and unfinished images, and marks an image that can be downloaded again', async () => {
  images = [
    { ...GOLDEN, name: 'uploaded', file: 'uploaded.qcow2' },
    { ...GOLDEN, name: 'new', phase: 'importing' },
    { ...GOLDEN, name: 'old', phase: 'deleting' },
    { ...GOLDEN, name: 'debian', url: 'https://example.net/debian.qcow2', isUrlComplete: true },
  ];
  await findUnavailable(signal);
  expect(await findUnavailable(signal)).toEqual([{ image: 'debian', canDownload: true, silentHosts: [] }]);
});
