import { ApplyPage } from '../../features/manifests/apply-page';
import { AppFrame } from '../app-frame';

/** Applies a manifest. `?kind=KIND&name=FULL-NAME` starts with the manifest of that resource. */
export const ApplyRoute = () => (
  <AppFrame title="Apply manifest" isDetail>
    {() => <ApplyPage />}
  </AppFrame>
);
