import { expect, it } from 'vitest';
import { toPrivateClientUrl } from './client-url';

it.each([
  ['https://127.0.0.1:2379', 'https://127.0.0.1:2379'],
  ['https://[::1]:2379', 'https://[::1]:2379'],
  ['http://127.0.0.11:12379', 'https://127.0.0.11:12379'],
  ['http://10.0.0.11:2379', 'https://127.0.0.1:2379'],
  ['https://10.0.0.11:12379', 'https://127.0.0.1:12379'],
  ['http://0.0.0.0:2379', 'https://127.0.0.1:2379'],
  ['https://127.0.0.1.example.org:2379', 'https://127.0.0.1:2379'],
])('serves the client URL %s at %s', (configured, expected) => {
  expect(toPrivateClientUrl(configured)).toBe(expected);
});
