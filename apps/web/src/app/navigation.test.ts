import { describe, expect, it } from 'vitest';
import { findView, listNavGroups } from './navigation';
import { listRoutes } from './routes';

describe('the navigation', () => {
  it('has at most 26 pages and tabs', () => {
    const views = listNavGroups('admin').flatMap((entries) => entries.flatMap((entry) => entry.views));
    expect(views.length).toBeLessThanOrEqual(26);
  });

  it.each(['admin', 'member'] as const)('has a tab for each page of the role %s, and for no other page', (role) => {
    const views = listNavGroups(role).flatMap((entries) => entries.flatMap((entry) => entry.views));
    const paths = listRoutes(role).map(({ path }) => path);
    expect(new Set(views.map(({ href }) => href.split('?')[0]))).toEqual(
      new Set(paths.filter((path) => !['/account', '/apply', '/add-host'].includes(path))),
    );
  });

  it('selects the tab of the URL, and the first tab of the path for a tab that the user does not have', () => {
    expect(findView('admin', '/backups', 'destinations')?.view.label).toBe('Destinations');
    expect(findView('member', '/backups', 'destinations')?.view.label).toBe('Backups');
    expect(findView('admin', '/recovery')?.entry.label).toBe('Backups');
  });
});
