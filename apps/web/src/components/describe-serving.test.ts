import { describe, expect, it } from 'vitest';
import { memberOf } from '../lib/testing/cluster';
import { fateOf } from './describe-serving';

const home = 'https://r3.example:8080';
const r3 = memberOf('r3', { id: '3c', publicUrl: `${home}/` });
const fate = (...members: Parameters<typeof fateOf>[0]) => fateOf(members, { id: '3c', home });

describe('what became of the replica that the page was loaded from', () => {
  it('is nothing to tell while it is a member of that address, up or down', () => {
    expect([fate(r3), fate({ ...r3, phase: 'unreachable' })]).toEqual([null, null]);
  });
  it('is that it was removed, also when another host of its name has taken its place', () => {
    expect([fate(memberOf('r1')), fate({ ...r3, id: '3d' })]).toEqual([{ kind: 'removed' }, { kind: 'removed' }]);
  });
  it('is its new address, once it answers there', () => {
    const moved = { ...r3, publicUrl: 'https://10.0.0.9:8080' };
    expect([fate({ ...moved, phase: 'unreachable' }), fate(moved)]).toEqual([
      null,
      { kind: 'elsewhere', publicUrl: 'https://10.0.0.9:8080' },
    ]);
  });
});
