import { describe, expect, it } from 'vitest';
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
    expect(toKeyCommand(press('k', { ctrlKey: true, isTyping: true }), false, 'admin')).toEqual({ kind: 'palette' });
    expect(toKeyCommand(press('K', { metaKey: true }), false, 'admin')).toEqual({ kind: 'palette' });
  });

  it("navigates with g followed by the page's initial", () => {
    expect(toKeyCommand(press('g'), false, 'admin')).toEqual({ kind: 'prefix' });
    expect(toKeyCommand(press('h'), true, 'admin')).toEqual({ kind: 'go', path: '/hosts' });
    expect(toKeyCommand(press('h'), false, 'admin')).toBeNull();
    expect(toKeyCommand(press('0'), true, 'admin')).toBeNull();
    // A second "g" starts a new shortcut.
    expect(toKeyCommand(press('g'), true, 'admin')).toEqual({ kind: 'prefix' });
  });

  it('ignores plain keys while typing', () => {
    expect(toKeyCommand(press('?', { isTyping: true }), false, 'admin')).toBeNull();
    expect(toKeyCommand(press('g', { isTyping: true }), false, 'admin')).toBeNull();
    expect(toKeyCommand(press('?'), false, 'admin')).toEqual({ kind: 'help' });
  });

  it('gives a shared initial to the first entry that the role has', () => {
    expect(toKeyCommand(press('s'), true, 'admin')).toEqual({ kind: 'go', path: '/storage' });
    expect(toKeyCommand(press('h'), true, 'member')).toBeNull();
  });
});
