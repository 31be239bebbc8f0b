'use client';

import { useSearchParams } from 'next/navigation';
import { PageTabs } from '../../components/page-tabs';
import { HostsPanel } from '../../features/hosts/hosts-panel';
import { NetworksPanel } from '../../features/hosts/networks-panel';
import { PoolsPanel } from '../../features/hosts/pools-panel';
import { AppFrame } from '../app-frame';

const tabs = [
  { tab: null, href: '/hosts', label: 'Hosts' },
  { tab: 'pools', href: '/hosts?tab=pools', label: 'Storage pools' },
  { tab: 'networks', href: '/hosts?tab=networks', label: 'Networks' },
] as const;

/** What machines run on: hosts, their storage and their networks. */
export const HostsRoute = () => {
  const asked = useSearchParams().get('tab');
  const tab = tabs.find((one) => one.tab === asked)?.tab ?? null;
  return (
    <AppFrame title="Hosts" description="The computers that run machines, with their storage and networks. Commands and API call them nodes.">
      {() => (
        <>
          <PageTabs label="Hosts" tabs={tabs.map(({ href, label, tab: own }) => ({ href, label, isCurrent: own === tab }))} />
          {tab === null && <HostsPanel />}
          {tab === 'pools' && <PoolsPanel />}
          {tab === 'networks' && <NetworksPanel />}
        </>
      )}
    </AppFrame>
  );
};
