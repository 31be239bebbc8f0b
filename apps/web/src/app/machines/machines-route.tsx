'use client';

import { useSearchParams } from 'next/navigation';
import { useState } from 'react';
import { machineAddress } from '../../components/compute-parts';
import { ClickBoundary } from '../../components/lazy-dialog';
import { PageTabs } from '../../components/page-tabs';
import { BackupsPanel } from '../../features/machines/backups-panel';
import type { Made } from '../../features/machines/create-machine-dialog';
import { ImagesPanel } from '../../features/machines/images-panel';
import { MachineView } from '../../features/machines/machine-view';
import { MachinesPanel } from '../../features/machines/machines-panel';
import { machineCharts } from '../../features/metrics/machine-charts-part';
import { navigate, replaceQuery } from '../../lib/navigate';
import { AppFrame } from '../app-frame';

const tabs = [
  { tab: null, href: '/machines', label: 'Machines' },
  { tab: 'images', href: '/machines?tab=images', label: 'Images' },
  { tab: 'backups', href: '/machines?tab=backups', label: 'Backups' },
] as const;

const charts: Parameters<typeof MachineView>[0]['charts'] = (vm) => (
  <ClickBoundary>
    <machineCharts.Part vm={vm} />
  </ClickBoundary>
);

/** Virtual machines, what they are made from and what is kept of them; with `?name=` one of them. */
export const MachinesRoute = () => {
  const address = useSearchParams();
  const [made, setMade] = useState<Made | null>(null);
  const name = address.get('name');
  const tab = tabs.find((one) => one.tab === address.get('tab'))?.tab ?? null;
  const show = (one: Made): void => {
    setMade(one);
    // The way back leads to the list, not into the form.
    replaceQuery('');
    navigate(machineAddress(one.name));
  };
  return name ? (
    <AppFrame title={name} ownHeading>
      {() => <MachineView key={name} name={name} made={made?.name === name ? made : null} charts={charts} />}
    </AppFrame>
  ) : (
    <AppFrame title="Machines" description="Virtual machines that run on the hosts of this cluster.">
      {() => (
        <>
          <PageTabs label="Machines" tabs={tabs.map(({ href, label, tab: own }) => ({ href, label, isCurrent: own === tab }))} />
          {tab === null && <MachinesPanel onMade={show} />}
          {tab === 'images' && <ImagesPanel />}
          {tab === 'backups' && <BackupsPanel vm={null} />}
        </>
      )}
    </AppFrame>
  );
};
