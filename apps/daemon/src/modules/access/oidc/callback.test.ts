import type { ClusterStatus } from '@quorate/core/api/cluster';
import { expect, it } from 'vitest';
import { callbackOf } from './callback';

const members = [
  { publicUrl: 'https://n1:8080/quorate', phase: 'ready' },
  { publicUrl: 'https://n2:8080', phase: 'unreachable' },
  { publicUrl: null, phase: 'ready' },
];
const services = { cluster: { status: () => ({ members }) as ClusterStatus } };

it.each([
  ['its own page', 'https://n0:8080', 'https://n0:8080/sign-in'],
  ['a program', undefined, 'https://n0:8080/sign-in'],
  ['the page of another replica', 'https://n1:8080', 'https://n1:8080/quorate/sign-in'],
  ['the page of one that is away', 'https://n2:8080', 'https://n0:8080/sign-in'],
  ['any other site', 'https://evil.example', 'https://n0:8080/sign-in'],
])('a provider answers %s where its ticket is, if anywhere', (_who, pageOrigin, expected) => {
  expect(callbackOf({ ownAddress: 'https://n0:8080', pageOrigin, services })).toBe(expected);
});
