import { DEFAULT_NETWORK } from '@quorate/core/networks/network';
import { expect, it } from 'vitest';
import { requireMtuFits, withBridgeMtu } from './bridge-mtu';

const LAN = { ...DEFAULT_NETWORK, name: 'lan', type: 'bridge', bridge: 'br0' } as const;
const toReports = (...mtus: number[]) =>
  mtus.map((mtu, index) => ({
    node: `node${index}`,
    details: [
      { name: 'br0', mtu, isVlanAware: true },
      { name: 'other', mtu: 1_280, isVlanAware: true },
    ],
  }));

it.each([
  [{}, [1_500, 1_400], 1_400],
  [{}, [9_000, 9_216], 9_000],
  [{}, [1_500, 9_000], undefined],
  [{}, [1_500, 1_500, 1_280], undefined],
  [{}, [], undefined],
  [{ vlan: 20 }, [9_000], undefined],
  [{ vlan: 20 }, [1_400], 1_400],
  [{ mtu: 1_300 }, [1_400], 1_300],
])('gives a network with %j on bridges with %j the MTU %s', (options, mtus, expected) => {
  expect(withBridgeMtu({ ...LAN, ...options }, toReports(...mtus)).mtu).toBe(expected);
});

it('rejects an MTU that the node of an attached VM cannot carry', () => {
  const check = (node: string) => () =>
    requireMtuFits({ ...LAN, mtu: 9_000 }, toReports(9_000, 1_500), [{ name: 'db', node }]);
  expect(check('node0')).not.toThrow();
  expect(check('node1')).toThrow('VM db could not start');
});
