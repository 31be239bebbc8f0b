import { afterEach, describe, expect, it, vi } from 'vitest';
import { navigate, pagePath, toHref } from './navigate';

afterEach(() => vi.unstubAllGlobals());

describe('navigate', () => {
  it.each([
    ['/networks?name=lan', '/networks?name=lan&sort.networks=-Name'],
    ['/networks', '/networks?sort.networks=-Name'],
    ['/vms?selector=app%3Dweb#top', '/vms?selector=app%3Dweb#top'],
  ])('keeps the orders of tables only within the page: %s', (target, expected) => {
    const pushState = vi.fn();
    vi.stubGlobal('location', new URL('https://quorate.example/networks?search=a&sort.networks=-Name'));
    vi.stubGlobal('history', { pushState });
    vi.stubGlobal('scrollTo', vi.fn());
    navigate(target);
    expect(pushState).toHaveBeenCalledWith(null, '', expected);
  });
});

describe('pagePath', () => {
  it.each([
    ['/', '/'],
    ['/index', '/'],
    ['/index.html', '/'],
    ['/members', '/members'],
    ['/members/', '/members'],
    ['/members.html', '/members'],
  ])('normalizes %s to %s', (pathname, path) => expect(pagePath(pathname)).toBe(path));

  it('handles the path prefix of a reverse proxy', () => {
    vi.stubGlobal('quorateBelow', '/quorate');
    expect(['/quorate/', '/quorate/members', toHref('/members?id=1')]).toEqual([
      '/quorate/',
      '/quorate/members',
      '/quorate/members?id=1',
    ]);
    expect(['/quorate/', '/quorate/members'].map(pagePath)).toEqual(['/', '/members']);
  });
});
