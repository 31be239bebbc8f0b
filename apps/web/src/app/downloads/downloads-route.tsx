'use client';

import { DownloadsPage } from '../../features/downloads/downloads-page';
import { AppFrame } from '../app-frame';

/** The Downloads page, with the CLI and the client library. */
export const DownloadsRoute = () => <AppFrame title="Downloads">{() => <DownloadsPage />}</AppFrame>;
