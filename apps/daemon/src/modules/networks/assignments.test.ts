import { getDefaultNetwork } from '@quorate/core/networks/network';
import { getProxyCidr } from '@quorate/core/networks/overlay-addresses';
import { describe, expect, it } from 'vitest';
import { planVnis, type Vnis } from './assignments';

const EMPTY: Vnis = new Map();
const named = (...names: string[]) => names.map((name) => ({ name, project: 'default' }));
const listNetworks = (length: number) => named(...Array.from({ length }, (_, index) => `net${index}`));
const listDefaultNetworks = (length: number) => Array.from({ length }, (_, index) => getDefaultNetwork(`team${index}`));

describe('planVnis', () => {
  it('keeps existing VNIs, and does not release and reuse a VNI in the same step', () => {
    const before = planVnis(EMPTY, named('deleted', 'kept'), 1);
    expect(Object.fromEntries(planVnis(before, named('new', 'kept'), 1))).toEqual({ default: 1, kept: 3, new: 4 });
  });

  it('does not reuse a VNI that was assigned after the snapshot of a restore', () => {
    const snapshot = planVnis(EMPTY, named('kept'), 1);
    const lost = planVnis(snapshot, [...named('kept'), ...listNetworks(199), ...listDefaultNetworks(256)], 1);
    const restored = planVnis(snapshot, [...named('kept'), getDefaultNetwork('shop')], 2);
    expect(restored.get('kept')).toBe(snapshot.get('kept'));
    expect(restored.get('default.shop')).toBeGreaterThan(Math.max(...lost.values()));
  });

  it.each([1, 2])('gives the networks of a project different proxy addresses in generation %i', (generation) => {
    const before = planVnis(EMPTY, listDefaultNetworks(127), 1);
    const after = planVnis(before, [...listDefaultNetworks(127), ...named('back')], generation);
    expect(getProxyCidr(after.get('back') ?? 1)).not.toBe(getProxyCidr(after.get('default') ?? 1));
  });

  it('assigns unique VNIs to a project that has more networks than there are proxy address blocks', () => {
    expect(new Set(planVnis(EMPTY, listNetworks(200), 1).values()).size).toBe(201);
  });

  it('keeps VNIs small enough for uplink addresses after many restores', () => {
    for (let generation = 1; generation < 100; generation += 1)
      expect(planVnis(EMPTY, [], generation).get('default')).toBeLessThan(8_192);
  });
});
