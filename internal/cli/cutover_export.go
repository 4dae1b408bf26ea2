package cli

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/causeway-mirror/causeway/controller/failover"
	"github.com/causeway-mirror/causeway/internal/api/client"
	"github.com/causeway-mirror/causeway/internal/config"
	"github.com/causeway-mirror/causeway/internal/human"
	"github.com/causeway-mirror/causeway/internal/route"
)

// exportStranded writes the stranded tails of the partitions to a file, with one JSON object for each record. The file
// appears only after all pages have been read.
func exportStranded(ctx context.Context, api *client.Client, partitions []failover.Partition, path string, messages io.Writer) error {
	file, err := createBeside(path)
	if err != nil {
		return writeError("--export-stranded", path, err)
	}
	defer func() { _ = os.Remove(file.Name()) }() // fails after the rename
	buffer := bufio.NewWriter(file)
	records, deleted, err := copyStranded(ctx, api, partitions, json.NewEncoder(buffer))
	if err = errors.Join(err, buffer.Flush(), file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("failed to export the stranded records to %s; run the command again: %w", path, err)
	}
	var incomplete error
	if deleted > 0 {
		incomplete = fmt.Errorf("the export is incomplete: the old source has already deleted %s of the stranded tail", human.Plural(deleted, "offset"))
		if _, err = os.Stat(path); err == nil { // an earlier export may have the only copy of the deleted records
			return fmt.Errorf("%w; the existing file %s was kept, so choose another file name", incomplete, path)
		}
	}
	if err = os.Rename(file.Name(), path); err != nil {
		return writeError("--export-stranded", path, err)
	}
	fmt.Fprintf(messages, "%s: %s written\n", path, human.Plural(records, "stranded record"))
	return incomplete
}

// copyStranded returns the number of written records, and the number of offsets that the source no longer has.
func copyStranded(ctx context.Context, api *client.Client, partitions []failover.Partition, to *json.Encoder) (records, deleted int64, err error) {
	write := func(page failover.StrandedPage) error {
		records, deleted = records+int64(len(page.Records)), deleted+page.Deleted
		for i := range page.Records {
			if err := to.Encode(&page.Records[i]); err != nil {
				return err
			}
		}
		return nil
	}
	for _, p := range partitions {
		if p.Missing == 0 { // a partition with an unknown number is read too
			continue
		}
		if err = api.Stranded(ctx, route.Partition{Topic: p.Topic, Partition: p.Partition}, write); err != nil {
			return records, deleted, fmt.Errorf("partition %s-%d: %w", p.Topic, p.Partition, err)
		}
	}
	return records, deleted, nil
}

// createBeside creates a temporary file that only the user can read, in the directory of path.
func createBeside(path string) (*os.File, error) {
	return os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+"-*")
}

// checkWritable returns an error if a flag names a file that cannot be created or replaced.
func checkWritable(flag, path string) error {
	if path == "" {
		return nil
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return config.InvalidValue(flag, path, "is not a regular file")
	}
	file, err := createBeside(path)
	if err == nil {
		err = errors.Join(file.Close(), os.Remove(file.Name()))
	}
	return writeError(flag, path, err)
}

// writeError describes a failure to write the file that a flag names. It returns nil if err is nil.
func writeError(flag, path string, err error) error {
	if err == nil {
		return nil
	}
	return config.InvalidValue(flag, path, "cannot be written: "+causeOf(err).Error())
}
