// SPDX-License-Identifier: Apache-2.0

package topics

// EpochAt returns the leader epoch of the record at offset. An offset at the end of the log has the
// current one.
func (p *Partition) EpochAt(offset int64) int32 {
	if offset >= p.Log.LogEndOffset() {
		return p.Epoch
	}
	return p.Log.EpochAt(offset)
}

// EndOfEpoch returns the latest leader epoch that is not above the given one, and the offset at which it ends. The
// current epoch ends at the log end offset. So does a past epoch that is newer than all records in the log. A client
// may have got such an epoch from ListOffsets, and must not conclude that the log was truncated.
func (p *Partition) EndOfEpoch(epoch int32) (found int32, end int64) {
	logEnd := p.Log.LogEndOffset() // read before the epochs: an append may begin the current epoch
	if epoch == p.Epoch {          // still growing
		return epoch, logEnd
	}
	found, end = p.Log.EndOffsetForEpoch(epoch)
	if found >= 0 || epoch < 0 || epoch > p.Epoch {
		return found, end
	}
	if latest := p.Log.LatestEpoch(); latest >= 0 {
		return latest, logEnd
	}
	return epoch, logEnd
}
