import { describeTopic } from '../failure-scenarios/describe-topic';
import { systemd } from '../failure-scenarios/topics/systemd';

describeTopic(systemd);
