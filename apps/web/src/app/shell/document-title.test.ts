import { expect, it } from 'vitest';
import { toDocumentTitle } from './document-title';

it.each([
  ['VMs · Quorate', undefined],
  ['VMs · Quorate', { hasQuorum: true, reachable: 3, voters: 3 }],
  ['VMs · Quorate', { hasQuorum: true, reachable: 1, voters: 1 }],
  ['VMs · Quorum degraded · Quorate', { hasQuorum: true, reachable: 4, voters: 5 }],
  ['VMs · No quorum · Quorate', { hasQuorum: false, reachable: 3, voters: 3 }],
])('returns "%s" for the quorum %j', (title, quorum) => {
  expect(toDocumentTitle('VMs', quorum)).toBe(title);
});
