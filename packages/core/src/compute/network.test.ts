import { describe, expect, it } from 'vitest';
import { DEFAULT_NETWORK, type NetworkPlan, planNics } from './network';

type Asked = Parameters<typeof planNics>[0];
const range = { first: '192.168.7.1', last: '192.168.7.3' };
const OFFICE: NetworkPlan = {
  name: 'office',
  type: 'bridge',
  bridge: 'br0',
  cidr: '192.168.7.0/24',
  gateway: '192.168.7.1',
  range,
};
const WEB = [{ protocol: 'tcp', hostPort: 8_081, guestPort: 80 } as const];

const plan = (wishes: readonly Partial<Asked['wishes'][number]>[], more: Partial<Asked> = {}) => {
  let made = 0;
  const all = wishes.map((wish) => ({ network: DEFAULT_NETWORK, forwards: [], ...wish }));
  return planNics({ wishes: all, had: [], node: 'n1', others: [], newMac: () => `52:54:00:00:00:0${made++}`, ...more });
};
const others = [{ name: 'web', node: 'n1', nics: plan([{ forwards: WEB }]) }];

describe('the cards of a machine', () => {
  it('get a MAC and an address that no other machine has, on whichever node', () => {
    expect(plan([{}, { address: '10.92.0.4' }], { others, node: 'n2' })).toMatchObject([
      { mac: '52:54:00:00:00:01', address: '10.92.0.5' },
      { mac: '52:54:00:00:00:02', address: '10.92.0.4' },
    ]);
  });

  it('keep both while they stay in their network', () => {
    const had = plan([{ address: '10.92.3.3' }, { network: OFFICE }]);
    expect(plan([{ network: OFFICE }, {}], { had })).toEqual([had[1], had[0]]);
  });

  it('get what is in the range, but not the gateway, until nothing is left', () => {
    expect(plan([{ network: OFFICE }, { network: OFFICE }]).map(({ address }) => address)).toEqual([
      '192.168.7.2',
      '192.168.7.3',
    ]);
    expect(() => plan([{ network: OFFICE }, { network: OFFICE }, { network: OFFICE }])).toThrow('no free IP addresses');
  });

  it('may have the forward of a machine on another node', () => {
    expect(plan([{ forwards: WEB }], { others, node: 'n2' })).toMatchObject([{ forwards: WEB }]);
  });

  it.each([
    [[{ address: '10.92.0.3' }], 'is already assigned to web'],
    [[{ address: '10.92.0.2' }], 'is not a valid VM address'],
    [[{ address: '10.92.255.255' }], 'is not a valid VM address'],
    [[{ network: { ...OFFICE, cidr: null }, address: '192.168.7.9' }], 'does not manage the addresses'],
    [[{ forwards: WEB }], 'is already forwarded to VM web'],
    [[{ forwards: [...WEB, ...WEB] }], 'forwarded twice'],
    [[{ network: OFFICE, forwards: [{ protocol: 'udp', hostPort: 8_081, guestPort: 1 } as const] }], 'is a bridge'],
  ])('are refused: %j', (wishes, words) => expect(() => plan(wishes, { others })).toThrow(words));
});
