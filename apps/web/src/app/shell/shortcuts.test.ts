import { describe, expect, it } from 'vitest';
import { routes } from '../routes';
import { readKey } from './shortcuts';

const press = (key: string, part: object = {}) => ({
  key,
  ctrlKey: false,
  metaKey: false,
  altKey: false,
  isTyping: false,
  ...part,
});

describe('the keys of the page', () => {
  it('opens the palette by Ctrl-K and ⌘-K, also while text is typed', () => {
    expect(readKey(press('k', { ctrlKey: true, isTyping: true }), false)).toEqual({ do: 'palette' });
    expect(readKey(press('K', { metaKey: true }), false)).toEqual({ do: 'palette' });
  });

  it('goes to a page by g and its key', () => {
    expect(readKey(press('g'), false)).toEqual({ do: 'prefix' });
    expect(readKey(press('m'), true)).toEqual({ do: 'go', path: '/replicas' });
    expect(readKey(press('m'), false)).toBeNull();
    expect(readKey(press('z'), true)).toBeNull();
    // Pressed twice, or again after it led nowhere.
    expect(readKey(press('g'), true)).toEqual({ do: 'prefix' });
  });

  it('leaves what is typed alone', () => {
    expect(readKey(press('?', { isTyping: true }), false)).toBeNull();
    expect(readKey(press('g', { isTyping: true }), false)).toBeNull();
    expect(readKey(press('?'), false)).toEqual({ do: 'help' });
  });

  it('gives each page a key of its own', () => {
    expect(new Set(routes.map((route) => route.key)).size).toBe(routes.length);
  });
});
