import type { ClusterStatus } from '@quorate/core/api/cluster';
import { expect, it } from 'vitest';
import { getCallbackUrl } from './callback';

const members = [
  { publicUrl: 'https://n1:8080/quorate', phase: 'ready' },
  { publicUrl: 'https://n2:8080', phase: 'unreachable' },
  { publicUrl: null, phase: 'ready' },
];
const services = { cluster: { status: () => ({ members }) as ClusterStatus } };

it.each([
  ['the dashboard of this replica', 'https://n0:8080', 'https://n0:8080/sign-in'],
  ['a client without an origin', undefined, 'https://n0:8080/sign-in'],
  ['the dashboard of another replica', 'https://n1:8080', 'https://n1:8080/quorate/sign-in'],
  ['the dashboard of an unreachable replica', 'https://n2:8080', 'https://n0:8080/sign-in'],
  ['any other site', 'https://evil.example', 'https://n0:8080/sign-in'],
])('chooses the callback URL for a request from %s', (_description, pageOrigin, expected) => {
  expect(getCallbackUrl({ ownAddress: 'https://n0:8080', pageOrigin, services })).toBe(expected);
});
