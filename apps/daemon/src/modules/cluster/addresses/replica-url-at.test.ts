import { expect, it } from 'vitest';
import { replicaUrlAt } from './replica-url-at';

it.each([
  ['10.0.0.2', null, 'https://10.0.0.2:8443'],
  ['10.0.0.2:2380', 'https://10.0.9.2:9443', 'https://10.0.0.2:9443'],
  ['https://10.0.0.2:2380', null, 'https://10.0.0.2:8443'],
  ['n2.example', null, 'https://n2.example:8443'],
  ['n2:2380', null, 'https://n2:8443'],
  ['fd77::22', null, 'https://[fd77::22]:8443'],
  ['[fd77::22]:2380', null, 'https://[fd77::22]:8443'],
  ['https://[fd77::22]:2380/', null, 'https://[fd77::22]:8443'],
])('%s is the replica at its own port', (given, former, url) => {
  expect(replicaUrlAt(given, former)).toBe(url);
});

it.each(['', 'a b', 'https://'])('%j is refused', (given) => {
  expect(() => replicaUrlAt(given, null)).toThrow(expect.objectContaining({ code: 'INVALID_INPUT' }));
});
