'use client';

import type { Frame } from '../../components/frame';
import { createLazyDialog, usePreloadDialogs } from '../../components/lazy-dialog';
import { type PageTab, PageTabs } from '../../components/page-tabs';
import { ApiTokensPanel } from '../../features/access/api-tokens-panel';
import { SessionsPanel } from '../../features/access/sessions-panel';
import { UsersPanel } from '../../features/access/users-panel';
import { useAddressQuery } from '../../lib/use-address-query';
import { AppFrame } from '../app-frame';

const removedUsers = createLazyDialog(() =>
  import('../../features/record-restore/removed-users-dialog').then((file) => file.RemovedUsersDialog),
);

const tabs = [
  { name: 'users', label: 'Users', Part: UsersPanel },
  { name: 'tokens', label: 'API tokens', Part: ApiTokensPanel },
  { name: 'sessions', label: 'Sessions', Part: SessionsPanel },
] as const;

/** Users, API tokens and sessions. */
export const AccessRoute = () => (
  <AppFrame title="Access control" description="Manage users, roles, API tokens and active sessions.">
    {(frame) => <Access frame={frame} />}
  </AppFrame>
);

const Access = ({ frame }: { readonly frame: Frame }) => {
  const [address, changeAddress] = useAddressQuery();
  usePreloadDialogs(removedUsers);
  const wanted = address.get('tab');
  const current = tabs.find(({ name }) => name === wanted) ?? tabs[0];
  const links: PageTab[] = tabs.map(({ name, label }) => ({
    href: name === 'users' ? '/access' : `/access?tab=${name}`,
    label,
    isCurrent: name === current.name,
  }));
  return (
    <>
      <PageTabs label="Access control" tabs={links} />
      <current.Part {...frame} />
      {address.has('removed') && (
        <removedUsers.Part
          onClose={() => changeAddress({ removed: null })}
          onDone={(search) => changeAddress({ removed: null, search })}
        />
      )}
    </>
  );
};
