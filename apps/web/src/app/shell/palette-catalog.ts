/** The command palette's fixed entries: pages, actions and guides. */
import type { Role } from '@quorate/core/access/role';
import { roleAllows } from '@quorate/core/access/role-allows';
import { ArrowRight, BookOpen, type LucideIcon, Zap } from 'lucide-react';
import { listRoutes } from '../routes';
import { ACTIONS, GUIDES, PAGE_KEYWORDS, TABS } from './palette-links';
import type { PaletteItem } from './palette-search';

/** `address` is a URL of the dashboard, or a path below `/docs/` if `isGuide` is true. */
type CatalogEntry = PaletteItem & { readonly icon: LucideIcon; readonly address: string; readonly isGuide: boolean };

/** Lists the entries that are useful to a user with this cluster role, who may be a developer in a project. */
export const listCatalog = (role: Role, isDeveloper = false): readonly CatalogEntry[] => {
  const toEntries = (links: typeof ACTIONS, group: string, icon: LucideIcon): CatalogEntry[] =>
    links
      .filter(([, , , minRole = 'viewer']) =>
        minRole === 'developer' ? isDeveloper || roleAllows(role, 'operator') : roleAllows(role, minRole),
      )
      .map(([label, address, keywords]) => ({
        id: `${group} ${label}`,
        group,
        label,
        keywords,
        icon,
        address,
        isGuide: links === GUIDES,
      }));
  return [
    ...listRoutes(role).map(({ path, label, icon }) => ({
      id: path,
      group: 'Pages',
      label,
      keywords: PAGE_KEYWORDS[path] ?? '',
      icon,
      address: path,
      isGuide: false,
    })),
    ...toEntries(TABS, 'Pages', ArrowRight),
    ...toEntries(ACTIONS, 'Actions', Zap),
    ...toEntries(GUIDES, 'Help', BookOpen),
  ];
};

/** Leaves out the documents that the catalog already lists as a guide with the same title. */
export const withoutCatalogGuides = <Document extends { readonly title: string }>(
  documents: readonly Document[],
  catalog: readonly CatalogEntry[],
): Document[] => documents.filter(({ title }) => !catalog.some(({ isGuide, label }) => isGuide && label === title));
