import { existsSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { listNavGroups } from '../navigation';
import { findRoute } from '../routes';
import { listCatalog, withoutCatalogGuides } from './palette-catalog';
import { searchItems } from './palette-search';

const catalog = listCatalog('admin');

describe('the command palette', () => {
  it.each([
    ['migrate', '/vms'],
    ['live migration', 'guides/vm-migration'],
    ['resize', 'guides/virtual-machines'],
    ['reboot', '/vms'],
    ['shutdown', '/vms'],
    ['high availability', 'guides/vm-high-availability'],
    ['HA', 'guides/vm-high-availability'],
    ['failover', 'guides/vm-high-availability'],
    ['fencing', 'guides/vm-high-availability'],
    ['2fa', '/account'],
    ['totp', '/account'],
    ['sso', 'guides/authentication'],
    ['rbac', '/access'],
    ['vip', 'guides/virtual-ip'],
    ['troubleshoot', 'troubleshooting/'],
    ['disaster', '/recovery'],
    ['rollback', 'guides/restore-a-cluster'],
    ['notification', '/alerts?new=1'],
    ['slack', '/alerts?new=1'],
    ['email', '/alerts?new=1'],
    ['cloud-init', 'guides/cloud-init'],
    ['vnc', 'guides/vm-access#vnc-and-serial-consoles'],
    ['defrag', 'troubleshooting/full-or-corrupt-database'],
    ['cordon', '/hosts'],
    ['learner', '/control-plane'],
    ['members', '/control-plane'],
    ['machines', '/vms'],
  ])('resolves the search %j to %s', (term, address) => expect(searchItems(catalog, term)[0]?.address).toBe(address));

  it.each(['admin', 'member'] as const)('finds every tab of the navigation of the role %s', (role) => {
    const addresses = listCatalog(role).map(({ address }) => address);
    const tabs = listNavGroups(role).flatMap((entries) => entries.flatMap(({ views }) => views));
    expect(tabs.filter(({ href }) => !addresses.includes(href))).toEqual([]);
  });

  it('does not list a guide a second time as a document', () => {
    expect(withoutCatalogGuides([{ title: 'Continuous backup' }, { title: 'Exit reasons' }], catalog)).toEqual([
      { title: 'Exit reasons' },
    ]);
  });

  it('links only to pages and guides that exist', () => {
    const guideExists = (address: string): boolean => {
      const file = address === '' || address.endsWith('/') ? `${address}README.md` : `${address.split('#')[0]}.md`;
      return existsSync(new URL(`../../../../../docs/${file}`, import.meta.url));
    };
    const broken = catalog.filter(({ address, isGuide }) =>
      isGuide ? !guideExists(address) : findRoute(address.split('?')[0] ?? '') === null,
    );
    expect(broken).toEqual([]);
  });
});
