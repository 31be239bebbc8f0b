import { FilesPanel } from '../../features/files/files-panel';
import { AppFrame } from '../app-frame';

export const FilesRoute = () => <AppFrame title="Files">{() => <FilesPanel />}</AppFrame>;
