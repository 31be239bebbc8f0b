import { describe, expect, it } from 'vitest';
import { routes } from '../routes';
import { toKeyCommand } from './shortcuts';

const press = (key: string, overrides: object = {}) => ({
  key,
  ctrlKey: false,
  metaKey: false,
  altKey: false,
  isTyping: false,
  ...overrides,
});

describe('keyboard shortcuts', () => {
  it('opens the palette with Ctrl-K or ⌘-K, even while typing', () => {
    expect(toKeyCommand(press('k', { ctrlKey: true, isTyping: true }), false)).toEqual({ kind: 'palette' });
    expect(toKeyCommand(press('K', { metaKey: true }), false)).toEqual({ kind: 'palette' });
  });

  it("navigates with g followed by the page's key", () => {
    expect(toKeyCommand(press('g'), false)).toEqual({ kind: 'prefix' });
    expect(toKeyCommand(press('m'), true)).toEqual({ kind: 'go', path: '/replicas' });
    expect(toKeyCommand(press('m'), false)).toBeNull();
    expect(toKeyCommand(press('0'), true)).toBeNull();
    // A second "g" starts a new shortcut.
    expect(toKeyCommand(press('g'), true)).toEqual({ kind: 'prefix' });
  });

  it('ignores plain keys while typing', () => {
    expect(toKeyCommand(press('?', { isTyping: true }), false)).toBeNull();
    expect(toKeyCommand(press('g', { isTyping: true }), false)).toBeNull();
    expect(toKeyCommand(press('?'), false)).toEqual({ kind: 'help' });
  });

  it('assigns a unique key to each page', () => {
    expect(new Set(routes.map((route) => route.key)).size).toBe(routes.length);
  });
});
