/** `vlans.drill.test.ts` tests what a real bridge does with these commands. */
import { describe, expect, it } from 'vitest';
import { createTapManager, type Tap } from './taps';

/** Creates a TAP device on a bridge with these settings, and returns the commands for its VLANs. */
const attach = async (vlans: Partial<Tap>, bridge: object = {}): Promise<string[]> => {
  const linkinfo = { info_kind: 'bridge', info_data: { vlan_filtering: 1, vlan_default_pvid: 1, ...bridge } };
  let commands = '';
  const taps = createTapManager('node', async (tool, _args, { input }) => {
    if (tool === 'bridge') commands += input;
    return JSON.stringify([{ ifname: 'br0', mtu: 1_500, linkinfo }]);
  });
  await taps.create([{ name: 't', bridge: 'br0', ...vlans }], new AbortController().signal);
  return commands.trim().replaceAll(' dev t vid', '').split('\n');
};

describe('a trunk', () => {
  it.each([
    [{ vlan: 7, trunks: '5-9,30-30' }, {}, ['5-9', '30', '7 pvid untagged']],
    [{ trunks: '1-4094' }, { vlan_default_pvid: 3 }, ['1-4094', '3 pvid untagged']],
    [{ trunks: '40' }, { vlan_default_pvid: 0 }, ['40']],
  ])('%j on the bridge %j gets only its VLANs, and the untagged one last', async (tap, bridge, added) => {
    expect(await attach(tap, bridge)).toEqual(['vlan del 1-4094', ...added.map((entry) => `vlan add ${entry}`)]);
  });

  it('does not join a bridge that would pass every VLAN', async () => {
    await expect(attach({ trunks: '40' }, { vlan_filtering: 0 })).rejects.toThrow('is not VLAN-aware');
  });
});
