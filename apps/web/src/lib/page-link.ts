/** Builds every link to a page of the dashboard. */

export type VmTab = 'summary' | 'console' | 'hardware' | 'placement' | 'snapshots' | 'backups' | 'activity';
export type HostTab = 'vms' | 'disks' | 'network' | 'devices' | 'updates' | 'power' | 'configuration' | 'logs';

type Texts<Name extends string> = Record<Name, string>;
/** A flag is "1" in the URL. */
type Flags<Name extends string> = Record<Name, boolean>;
type NoParams = Record<string, never>;

/** The query parameters that a link can set, by page. */
type PageParams = {
  '/': Flags<'protect'>;
  '/access': { tab: 'tokens' | 'sessions' } & Texts<'user' | 'search'> & Flags<'new'>;
  '/account': NoParams;
  '/add-host': Texts<'way'>;
  '/alerts': Flags<'new'>;
  '/apply': Texts<'kind' | 'name'>;
  '/backups': { tab: 'policies' | 'destinations'; policy: 'edit'; without: 'backup' | 'verified-backup' } & Texts<
    'name' | 'restore' | 'selector' | 'browse' | 'view' | 'files' | 'path' | 'search'
  > &
    Flags<'import' | 'take'>;
  '/certificates': NoParams;
  '/control-plane': { show: 'database' | 'diagnostics' | 'history' } & Texts<'id' | 'do' | 'of' | 'search'>;
  '/events': Texts<'only' | 'subject'>;
  '/files': Texts<'search'> & Flags<'new'>;
  '/hosts': Texts<'name' | 'tab' | 'action' | 'search'>;
  '/images': Flags<'new'>;
  '/incidents': Texts<'id'>;
  '/jobs': { tab: 'queues' | 'workers' | 'schedules' } & Texts<'id' | 'kind' | 'phase' | 'queue' | 'search'> &
    Flags<'new' | 'stranded'>;
  '/keys': Texts<'prefix' | 'search'> & Flags<'new'>;
  '/networks': { tab: 'security-groups' | 'load-balancers' } & Texts<'name' | 'search' | 'from' | 'to' | 'port'> &
    Flags<'new' | 'check'>;
  '/projects': Flags<'new'>;
  '/recovery': { kit: 'new' };
  '/settings': { tab: 'downloads' };
  '/sign-in': NoParams;
  '/storage': Texts<'name' | 'replace' | 'search'> & Flags<'new' | 'enable'>;
  '/tasks': Texts<'id'>;
  '/vms': { tab: VmTab } & Texts<'name' | 'node' | 'selector' | 'state' | 'do' | 'search'> & Flags<'new' | 'window'>;
};

export type PagePath = keyof PageParams;

/** The pages that a user with the cluster role `member` can open. */
export const MEMBER_PATHS = [
  '/',
  '/vms',
  '/apply',
  '/images',
  '/networks',
  '/backups',
  '/jobs',
  '/events',
  '/access',
  '/account',
] as const satisfies readonly PagePath[];

/** Returns the path and query of a page. A parameter that is undefined, null or false is left out. */
export const pageLink = <Path extends PagePath>(
  path: Path,
  params: { readonly [Name in keyof PageParams[Path]]?: PageParams[Path][Name] | null | undefined } = {},
): string => {
  const query = Object.entries(params)
    .filter(([, value]) => value !== undefined && value !== null && value !== false)
    .map(([name, value]) => `${name}=${value === true ? 1 : encodeURIComponent(String(value))}`);
  return query.length === 0 ? path : `${path}?${query.join('&')}`;
};
