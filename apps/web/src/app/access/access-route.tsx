'use client';

import type { PageContext } from '../../components/page-context';
import { ApiTokensPanel } from '../../features/access/api-tokens-panel';
import { SessionsPanel } from '../../features/access/sessions-panel';
import { UsersPanel } from '../../features/access/users-panel';
import { useQueryParams } from '../../lib/use-query-params';
import { AppFrame } from '../app-frame';

const tabs = [
  { name: 'users', Component: UsersPanel },
  { name: 'tokens', Component: ApiTokensPanel },
  { name: 'sessions', Component: SessionsPanel },
] as const;

/** The Access control page, with tabs for users, API tokens and sessions. */
export const AccessRoute = () => <AppFrame title="Access control">{(page) => <Access page={page} />}</AppFrame>;

const Access = ({ page }: { readonly page: PageContext }) => {
  const [query] = useQueryParams();
  const requestedTab = query.get('tab');
  const current = tabs.find(({ name }) => name === requestedTab) ?? tabs[0];
  return <current.Component {...page} />;
};
