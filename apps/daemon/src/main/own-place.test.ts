import { networkInterfaces } from 'node:os';
import { ConfigSchema } from '@quorate/core/config/schema';
import { describe, expect, it } from 'vitest';
import { openOwnPlace } from './own-place';

const peerOf = async (etcd: object, listed: string | null = null) =>
  (await openOwnPlace(ConfigSchema.parse({ etcd }), listed)).urls().peer;

describe('where this replica is', () => {
  it('is what the configuration says, whatever the host has', async () => {
    const place = await openOwnPlace(ConfigSchema.parse({ etcd: { peer_url: 'https://192.0.2.9:12380' } }), null);
    expect([place.urls().peer, place.isThere(), await place.look(), place.note()]).toEqual([
      'https://192.0.2.9:12380',
      true,
      false,
      null,
    ]);
  });

  it('is where the others look for it, until it is clear that it has moved', async () => {
    expect(await peerOf({}, 'https://192.0.2.9:2380')).toBe('https://192.0.2.9:2380');
    const initial_cluster = 'n1=https://192.0.2.11:2380,n2=https://192.0.2.12:2380';
    expect(await peerOf({ mode: 'bootstrap', name: 'n2', initial_cluster })).toBe('https://192.0.2.12:2380');
  });

  it('is never the loopback address that an earlier start had to take, once there is another', async () => {
    const hasOther = Object.values(networkInterfaces()).some((entries) =>
      entries?.some(({ internal, family }) => !internal && family === 'IPv4'),
    );
    expect((await peerOf({}, 'https://127.0.0.1:2380')) === 'https://127.0.0.1:2380').toBe(!hasOther);
  });
});
