import { useState } from 'react';
import { detectHomeReplicaChange } from '../../components/describe-serving';
import { ServingBanner } from '../../components/serving-banner';
import { useServing } from '../../lib/api-context';
import { useLive } from '../../lib/live/live-context';
import { getHomeUrl } from '../../lib/navigate';
import { useFault } from './use-fault';
import { useHomeReplica } from './use-home-replica';

/**
 * Shows the failover banner until the user dismisses it. The banner reappears after the next failover, and when the
 * home replica (which served the page) becomes available again.
 */
export const ServingNotice = () => {
  const serving = useServing();
  const home = getHomeUrl();
  const { isBack, goBack } = useHomeReplica(home);
  const [dismissedKey, setDismissedKey] = useState('');
  const { status } = useLive();
  const fault = useFault();
  const [homeId, setHomeId] = useState<string | null>(null);
  // Record the ID only before the first failover. Afterward, the displayed status may come from another replica.
  if (homeId === null && status && serving.left === null && serving.url === home) setHomeId(status.servedBy.memberId);
  // The status of a user with the member role lists no replicas.
  const homeChange =
    status && status.members.length > 0 && homeId !== null && serving.url !== home
      ? detectHomeReplicaChange(status.members, { id: homeId, home })
      : null;
  const bannerKey = `${serving.left?.atMs} ${isBack} ${homeChange?.kind}`;
  if (fault !== null && fault !== 'unreachable') return null;
  if (serving.phase === 'serving' && (serving.left === null || bannerKey === dismissedKey)) return null;
  return (
    <ServingBanner
      serving={serving}
      home={home}
      homeChange={homeChange}
      onReturn={isBack ? goBack : null}
      onDismiss={() => setDismissedKey(bannerKey)}
    />
  );
};
