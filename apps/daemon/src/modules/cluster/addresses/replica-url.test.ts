import { expect, it } from 'vitest';
import { toReplicaUrl } from './replica-url';

it.each([
  ['10.0.0.2', null, 'https://10.0.0.2:8443'],
  ['10.0.0.2:2380', 'https://10.0.9.2:9443', 'https://10.0.0.2:9443'],
  ['https://10.0.0.2:2380', null, 'https://10.0.0.2:8443'],
  ['n2.example', null, 'https://n2.example:8443'],
  ['n2:2380', null, 'https://n2:8443'],
  ['fd77::22', null, 'https://[fd77::22]:8443'],
  ['[fd77::22]:2380', null, 'https://[fd77::22]:8443'],
  ['https://[fd77::22]:2380/', null, 'https://[fd77::22]:8443'],
])('resolves %s to the URL of the replica listener', (address, formerUrl, url) => {
  expect(toReplicaUrl(address, formerUrl)).toBe(url);
});

it.each(['', 'a b', 'https://'])('rejects %j', (address) => {
  expect(() => toReplicaUrl(address, null)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }));
});
