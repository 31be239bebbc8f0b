import { SECRET_SETTING_KEYS, SETTING_KEYS } from '@quorate/core/config/cluster-settings';
import { ConfigSchema } from '@quorate/core/config/schema';
import { expect, it } from 'vitest';
import { applySettings, findOverrides } from './apply-settings';
import { listConfigKeys } from './config-keys';
import { loadConfig } from './load-config';

it('offers only configuration keys, encrypts all their secrets, and offers no path', () => {
  const keys = listConfigKeys().keys.filter(({ key }) => SETTING_KEYS.some((known) => known === key));
  expect(keys).toHaveLength(SETTING_KEYS.length);
  expect(keys.filter(({ isSecret }) => isSecret).map(({ key }) => key)).toEqual(SECRET_SETTING_KEYS);
  expect(SETTING_KEYS.filter((key) => /(path|file|script|dir|commands)$/.test(key))).toEqual([]);
});

it('leaves out a group that does not fit this host, and applies the other settings', () => {
  const host = ConfigSchema.parse({ listeners: { public: { address: '10.0.0.10:8080' } } });
  const values = { 'virtual_ip.address': '10.0.0.100', 'virtual_ip.interface': 'auto', 'node.lease': '1m' };
  const { config, problems } = applySettings(host, values);
  expect([config.virtual_ip, config.node.lease]).toEqual([undefined, 60_000]);
  expect(problems).toEqual([
    { key: 'virtual_ip.address', reason: expect.stringContaining('listeners.public.address') },
  ]);
});

it('counts an explicit default as an override, and one key of a group as the whole group', async () => {
  const { config, sources } = await loadConfig({
    path: '/nonexistent',
    explicitPath: false,
    env: { QUORATE_NODE__LEASE: '30s' },
    flags: { 'virtual_ip.address': '10.0.0.100', 'virtual_ip.load_balanced': 'true' },
  });
  expect(findOverrides(config, sources)).toEqual({
    'node.lease': 'QUORATE_NODE__LEASE',
    'virtual_ip.address': '--set',
    'virtual_ip.interface': '--set',
    'virtual_ip.load_balanced': '--set',
  });
});
