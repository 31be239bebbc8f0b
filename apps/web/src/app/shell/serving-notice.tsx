'use client';

import { useState } from 'react';
import { fateOf } from '../../components/describe-serving';
import { ServingBanner } from '../../components/serving-banner';
import { useServing } from '../../lib/api-context';
import { useLive } from '../../lib/live/live-context';
import { homeAddress } from '../../lib/navigate';
import { useFault } from './use-fault';
import { useHomeReplica } from './use-home-replica';

/** The banner about the serving replica until the reader puts it away; it comes back with the next move, and when the home replica is back. */
export const ServingNotice = () => {
  const serving = useServing();
  const home = homeAddress();
  const { isBack, goBack } = useHomeReplica(home);
  const [seen, setSeen] = useState('');
  const { status } = useLive();
  const fault = useFault();
  const [homeId, setHomeId] = useState<string | null>(null);
  // Before it has ever moved: later on an answer of another one may still be on show.
  if (homeId === null && status && serving.left === null && serving.url === home) setHomeId(status.servedBy.memberId);
  const fate = status && homeId !== null && serving.url !== home ? fateOf(status.members, { id: homeId, home }) : null;
  const present = `${serving.left?.atMs} ${isBack} ${fate?.kind}`;
  if (fault !== null && fault !== 'unreachable') return null;
  if (serving.phase === 'serving' && (serving.left === null || present === seen)) return null;
  return (
    <ServingBanner
      serving={serving}
      home={home}
      fate={fate}
      onReturn={isBack ? goBack : null}
      onDismiss={() => setSeen(present)}
    />
  );
};
