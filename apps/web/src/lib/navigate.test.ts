import { afterEach, describe, expect, it, vi } from 'vitest';
import { linkTo, pagePath } from './navigate';

afterEach(() => vi.unstubAllGlobals());

describe('the path of a page', () => {
  it.each([
    ['/', '/'],
    ['/index', '/'],
    ['/index.html', '/'],
    ['/members', '/members'],
    ['/members/', '/members'],
    ['/members.html', '/members'],
  ])('reads %s as %s', (pathname, path) => expect(pagePath(pathname)).toBe(path));

  it('is the same below a path that a proxy puts the dashboard below', () => {
    vi.stubGlobal('quorateBelow', '/quorate');
    expect(['/quorate/', '/quorate/members', linkTo('/members?id=1')]).toEqual([
      '/quorate/',
      '/quorate/members',
      '/quorate/members?id=1',
    ]);
    expect(['/quorate/', '/quorate/members'].map(pagePath)).toEqual(['/', '/members']);
  });
});
