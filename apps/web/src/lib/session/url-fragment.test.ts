import { describe, expect, it } from 'vitest';
import { parseFragment } from './url-fragment';

describe('parseFragment', () => {
  it.each([
    ['#token=qrt_api_x', 'qrt_api_x'],
    ['#a=b&token=%20qrt_api_x%20', 'qrt_api_x'],
    ['token=qrt_api_x', 'qrt_api_x'],
    ['#token=', null],
    ['#members', null],
    ['', null],
  ])('parses %j as %j', (hash, value) => expect(parseFragment(hash, 'token')).toBe(value));
});
