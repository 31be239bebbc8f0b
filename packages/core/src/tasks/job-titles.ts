/** The titles of the jobs that Quorate runs itself. A kind without a title is shown by its name. */
import type { BuiltInKind } from '../jobs/built-in-kinds';
import { capitalize } from '../text/format';
import type { TaskKindName } from '../vms/task-kinds';

/** What to show while a job runs, and the phrase that completes "Failed to …". */
type Labels = readonly [inProgress: string, infinitive: string];

const VM_LABELS = {
  'vm.create': ['Creating', 'create the VM'],
  'vm.edit': ['Updating', 'update the VM'],
  'vm.start': ['Starting', 'start the VM'],
  'vm.stop': ['Stopping', 'stop the VM'],
  'vm.cloud-init': ['Updating cloud-init', 'update the cloud-init settings'],
  'vm.reboot': ['Rebooting', 'reboot the VM'],
  'vm.reset': ['Resetting', 'reset the VM'],
  'vm.pause': ['Pausing', 'pause the VM'],
  'vm.resume': ['Resuming', 'resume the VM'],
  'vm.resize': ['Resizing a disk', 'resize a disk'],
  'vm.add-disk': ['Adding a disk', 'add a disk'],
  'vm.replace': ['Replacing', 'replace the VM'],
  'vm.replace-disk': ['Replacing a disk', 'replace a disk'],
  'vm.delete-disk': ['Deleting a disk', 'delete a disk'],
  'vm.snapshot': ['Creating a snapshot', 'create a snapshot'],
  'vm.recover': ['Restoring after a site loss', 'restore after a site loss'],
  'vm.restore-in-place': ['Restoring a backup', 'restore a backup'],
  'vm.revert': ['Reverting to a snapshot', 'revert to a snapshot'],
  'vm.delete-snapshot': ['Deleting a snapshot', 'delete a snapshot'],
  'vm.clone': ['Cloning', 'clone the VM'],
  'vm.import': ['Importing', 'import the VM'],
  'vm.restore': ['Restoring', 'restore the VM'],
  'vm.migrate': ['Migrating', 'migrate the VM'],
  'vm.delete': ['Deleting', 'delete the VM'],
} satisfies Record<TaskKindName, Labels>;

const OTHER_LABELS = {
  'maintenance.compact': ['Compacting the database', 'compact the database'],
  'maintenance.defragment': ['Defragmenting the database', 'defragment the database'],
  'backup.snapshot': ['Backing up the cluster', 'back up the cluster'],
  'backup.verify': ['Verifying a cluster backup', 'verify a cluster backup'],
  'backup.fetch': ['Fetching a cluster backup', 'fetch a cluster backup'],
  'backup.site-upload': ['Uploading site recovery data', 'upload site recovery data'],
  'backup.site-restore': ['Restoring the site', 'restore the site'],
  'storage-pool.scan': ['Scanning the pool', 'scan the pool'],
  'image.import': ['Importing the image', 'import the image'],
  'image.fetch': ['Downloading the image', 'download the image'],
  'image.copy': ['Copying the image', 'copy the image'],
  'image.delete': ['Deleting the image', 'delete the image'],
  'vm.backup-policy': ['Running the backup policy', 'run the backup policy'],
  'vm.backup': ['Backing up', 'back up the VM'],
  'vm.backup-verify': ['Verifying a backup', 'verify a backup'],
  'vm.backup-copy': ['Copying a backup', 'copy a backup'],
  'vm.backup-delete': ['Deleting a backup', 'delete a backup'],
  'vm.backup-scan': ['Scanning for backups', 'scan for backups'],
  'vm.backup-check': ['Checking a repository', 'check a repository'],
  'vm.backup-scrub': ['Scrubbing a repository', 'scrub a repository'],
  'vm.backup-prune': ['Pruning a repository', 'prune a repository'],
  'vm.backup-change-password': ['Changing a repository password', 'change a repository password'],
  'vm.restore-copy': ['Copying disks from the backup', 'copy the disks from the backup'],
} satisfies Partial<Record<BuiltInKind | 'vm.restore-copy', Labels>>;

const LABELS: Readonly<Record<string, Labels>> = { ...VM_LABELS, ...OTHER_LABELS };
const getLabels = (kind: string): Labels => LABELS[kind] ?? [kind, `run the job ${kind}`];

/** Returns the text to show while a job runs, such as "Starting" for `vm.start`. */
export const describeRunningJob = (kind: string): string => getLabels(kind)[0];

/** Returns the title for a failed job, such as "Failed to start the VM" for `vm.start`. */
export const describeFailedJob = (kind: string): string => `Failed to ${getLabels(kind)[1]}`;

/** Returns the title for a job that has ended in another way, such as "Start the VM" for `vm.start`. */
export const describeEndedJob = (kind: string): string => capitalize(getLabels(kind)[1]);
