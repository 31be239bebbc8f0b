import { parseFullName } from '@quorate/core/resources/names';
import { useSearchParams } from 'next/navigation';
import { ConnectLanButton } from '../../features/hosts/connect-lan';
import { ConnectionCheckButton } from '../../features/networks/connection-check-dialog';
import { LoadBalancersPanel } from '../../features/networks/load-balancers-panel';
import { NetworksPanel } from '../../features/networks/networks-panel';
import { SecurityGroupsPanel } from '../../features/networks/security-groups-panel';
import { useFollowProject } from '../../lib/project-context';
import { AppFrame } from '../app-frame';

const TABS = ['security-groups', 'load-balancers'] as const;

/** The Networks page, with tabs for networks, security groups and load balancers. */
export const NetworksRoute = () => (
  <AppFrame title="Networks" actions={() => <ConnectionCheckButton />}>
    {() => <NetworksPage />}
  </AppFrame>
);

const NetworksPage = () => {
  const params = useSearchParams();
  const requestedTab = params.get('tab');
  const name = params.get('name');
  // A network name without a project can be a bridge network, which every project lists.
  useFollowProject(name && (requestedTab !== null || name.includes('.')) ? parseFullName(name).project : null);
  const current = TABS.find((tab) => tab === requestedTab) ?? null;
  return (
    <>
      {current === null && <NetworksPanel extraActions={<ConnectLanButton />} />}
      {current === 'security-groups' && <SecurityGroupsPanel />}
      {current === 'load-balancers' && <LoadBalancersPanel />}
    </>
  );
};
