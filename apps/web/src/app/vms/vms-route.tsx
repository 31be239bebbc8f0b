'use client';

import { useSearchParams } from 'next/navigation';
import { useState } from 'react';
import { machineAddress } from '../../components/compute-parts';
import { ClickBoundary } from '../../components/lazy-dialog';
import type { Made } from '../../features/machines/create-machine-dialog';
import { MachineView } from '../../features/machines/machine-view';
import { MachinesPanel } from '../../features/machines/machines-panel';
import { machineCharts } from '../../features/metrics/machine-charts-part';
import { navigate, replaceQuery } from '../../lib/navigate';
import { AppFrame } from '../app-frame';

const charts: Parameters<typeof MachineView>[0]['charts'] = (vm) => (
  <ClickBoundary>
    <machineCharts.Part vm={vm} />
  </ClickBoundary>
);

/** The list of VMs, or one VM if the URL has `?name=`. */
export const VmsRoute = () => {
  const address = useSearchParams();
  const [made, setMade] = useState<Made | null>(null);
  const name = address.get('name');
  const show = (one: Made): void => {
    setMade(one);
    // The way back leads to the list, not into the form.
    replaceQuery('');
    // Show the new VM booting. Installers use the graphical console.
    navigate(machineAddress(one.name, one.hasIso ? 'screen' : 'console'));
  };
  return name ? (
    <AppFrame title={name} ownHeading>
      {() => <MachineView key={name} name={name} made={made?.name === name ? made : null} charts={charts} />}
    </AppFrame>
  ) : (
    <AppFrame title="VMs" description="Virtual machines that run on the nodes of this cluster.">
      {() => <MachinesPanel onMade={show} />}
    </AppFrame>
  );
};
