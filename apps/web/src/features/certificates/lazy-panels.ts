// These panels of the Certificates page are loaded on demand, because they are not needed for the first paint.

import { createLazyComponent } from '../../lib/lazy-component';

export const lazyAcmePanel = createLazyComponent(() => import('./acme-panel').then((file) => file.AcmePanel));
export const lazyUploadPanel = createLazyComponent(() => import('./upload-panel').then((file) => file.UploadPanel));
/** The panel for CA and cluster key rotation. */
export const lazyRotationPanel = createLazyComponent(() =>
  import('./rotation-panel').then((file) => file.RotationPanel),
);
