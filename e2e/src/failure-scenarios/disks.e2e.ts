import { describeTopic } from './describe-topic';
import { disks } from './topics/disks';

describeTopic(disks);
