import { useSearchParams } from 'next/navigation';
import { IncidentList, IncidentView } from '../../features/alerts/incident-pages';
import { AppFrame } from '../app-frame';

/** The list of incidents, or one incident if the URL has `?id=`. */
export const IncidentsRoute = () => {
  const id = useSearchParams().get('id');
  return id ? (
    <AppFrame title="Incident" isDetail showsIncidents>
      {() => <IncidentView id={id} />}
    </AppFrame>
  ) : (
    <AppFrame title="Incidents" showsIncidents>
      {() => <IncidentList />}
    </AppFrame>
  );
};
