import { afterEach, describe, expect, it, vi } from 'vitest';
import { pagePath, toHref } from './navigate';

afterEach(() => vi.unstubAllGlobals());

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
