import { networkInterfaces } from 'node:os';
import { ConfigSchema } from '@quorate/core/config/schema';
import { describe, expect, it } from 'vitest';
import { createAddressTracker } from './address-tracker';

const resolvePeerUrl = async (etcd: object, listedUrl: string | null = null) =>
  (await createAddressTracker(ConfigSchema.parse({ etcd }), listedUrl)).urls().peer;

describe('createAddressTracker', () => {
  it("uses a configured peer URL regardless of the host's addresses", async () => {
    const tracker = await createAddressTracker(
      ConfigSchema.parse({ etcd: { peer_url: 'https://192.0.2.9:12380' } }),
      null,
    );
    expect([tracker.urls().peer, tracker.hasAddress(), await tracker.refresh(), tracker.describeChoice()]).toEqual([
      'https://192.0.2.9:12380',
      true,
      false,
      null,
    ]);
  });

  it('keeps the URL that the other members know until it is certain that the address has changed', async () => {
    expect(await resolvePeerUrl({}, 'https://192.0.2.9:2380')).toBe('https://192.0.2.9:2380');
    const initial_cluster = 'n1=https://192.0.2.11:2380,n2=https://192.0.2.12:2380';
    expect(await resolvePeerUrl({ mode: 'bootstrap', name: 'n2', initial_cluster })).toBe('https://192.0.2.12:2380');
  });

  it('replaces a loopback address from an earlier start if the host has another address', async () => {
    const hasOther = Object.values(networkInterfaces()).some((entries) =>
      entries?.some(({ internal, family }) => !internal && family === 'IPv4'),
    );
    expect((await resolvePeerUrl({}, 'https://127.0.0.1:2380')) === 'https://127.0.0.1:2380').toBe(!hasOther);
  });
});
