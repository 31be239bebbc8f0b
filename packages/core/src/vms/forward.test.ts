import { expect, it } from 'vitest';
import { formatForward, parseForward } from './forward';

it.each([
  ['2222:22', '2222:22'],
  ['2222:22/TCP', '2222:22'],
  ['udp:5353:53', '5353:53/udp'],
  ['5353:53/udp+preserve', '5353:53/udp+preserve'],
  ['8080:80+proxy-protocol', '8080:80+proxy-protocol'],
])('reads %s as %s', (text, canonical) => {
  const forward = parseForward(text);
  expect(forward && formatForward(forward)).toBe(canonical);
});

it.each(['22', '0:22', '65536:22', 'tcp:53:53/udp', '80:80+other', '53:53/udp+proxy-protocol'])('rejects %s', (text) =>
  expect(parseForward(text)).toBeNull(),
);
