import { expect, it } from 'vitest';
import { trackAdmissions } from './peers';

const { admitted } = trackAdmissions([], new Map(Object.entries({ n1: ['10.0.0.1'], n2: ['10.0.0.2'] })));
const track = (current: Record<string, string[]>) => trackAdmissions(admitted, new Map(Object.entries(current)));

it('revokes the address of a deleted node, and the former address of a replaced host', () => {
  expect(track({ n1: ['10.0.0.1'] })).toMatchObject({ revoked: ['10.0.0.2'], deletedNodes: ['n2'] });
  expect(track({ n1: ['10.0.0.1'], n2: ['10.0.0.9'] })).toMatchObject({ revoked: ['10.0.0.2'], deletedNodes: [] });
});

it('keeps the address of a node that is offline, and an address that another node has taken', () => {
  expect(track({ n1: ['10.0.0.1'], n2: [] })).toEqual({ admitted, revoked: [], deletedNodes: [] });
  expect(track({ n1: ['10.0.0.1'], n3: ['10.0.0.2'] })).toMatchObject({ revoked: [], deletedNodes: ['n2'] });
});

it('stores the same list again if nothing has changed', () => {
  const current = new Map([['n1', ['10.0.0.7', '10.0.0.7']]]);
  const first = trackAdmissions(admitted, current);
  expect(trackAdmissions(first.admitted, current)).toEqual(first);
});
