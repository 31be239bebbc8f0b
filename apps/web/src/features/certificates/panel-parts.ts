import { createLazyPart } from '../../lib/lazy-part';

/** Below the certificates, and not needed for their first paint. */
export const recoveryKitPanel = createLazyPart(() =>
  import('./recovery-kit-panel').then((file) => file.RecoveryKitPanel),
);
export const rotationPanel = createLazyPart(() => import('./rotation-panel').then((file) => file.RotationPanel));
